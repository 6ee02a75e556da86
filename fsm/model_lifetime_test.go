// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

const week = int64(7 * 24 * time.Hour)

// lifetime models an agent between its creation and its delete.
type lifetime struct {
	versions []uint64
	results  map[string]string // by the id of the effect
}

// learn adds the effects that l lacks.
func (l *lifetime) learn(results map[string]string) {
	merged := map[string]string{}
	maps.Copy(merged, results)
	maps.Copy(merged, l.results)
	l.results = merged
}

// lifetimes drives one name, and models all its agents.
type lifetimes struct {
	*recreator
	rng         *rand.Rand
	now         lifetime
	trash       []lifetime
	spared      uint64
	sparedUntil int64
}

// Claim: whatever happens to a name, an undelete returns all deleted versions and effects, and
// retention spares them for a week. A restore adds the effects that the journal lacks, and replaces
// none. Increments and archives contain the same.
func TestLifetimes_Model(t *testing.T) {
	testutil.Medium(t)
	l := &lifetimes{recreator: newRecreator(t, table.Level7), rng: rand.New(rand.NewPCG(testutil.Seed(t), 0))}
	l.must(newSaveAt(agentID("source"), 1, history.Request{Nonce: hawser.NewNonce()}))
	l.must(beginOf(agentID("source"), "inherited"))
	l.must(&effect.FinishEffect{Agent: agentID("source"), End: effect.EffectEnd{ID: "inherited", Result: []byte("source")}})
	base := fullBackup(t, l.m)
	for n := range 300 {
		steps := []func(){l.create, l.restore, l.undelete, l.fork}
		if len(l.now.versions) > 0 {
			steps = []func(){l.create, l.restore, l.undelete, l.act, l.act, l.delete, l.delete, l.expire, l.expire, l.prune, func() { l.stamp += week / 2 }}
		}
		steps[l.rng.IntN(len(steps))]()
		l.must(&history.Reclaim{Agent: l.id})
		l.check()
		if n%20 == 0 {
			changes := incrementSince(t, l.m, base.Header().Position)
			next := fullBackup(t, l.m)
			sameItems(t, replayed(t, base, [][]byte{changes}, increment.Selection{}), next, func(snapshot.Item) bool { return true })
			checkArchive(t, l.m)
			base = next
		}
		if t.Failed() {
			t.Fatalf("after step %d", n)
		}
	}
}

func (l *lifetimes) request() history.Request {
	return history.Request{Nonce: hawser.NewNonce(), Seen: l.head}
}

func (l *lifetimes) add(c fsm.Command) {
	l.head = l.must(c).Number
	l.live, l.now.versions = l.head, append(l.now.versions, l.head)
}

func (l *lifetimes) create() { l.add(newSaveAt(l.id, int(l.head+1), l.request())) }

func (l *lifetimes) fork() {
	l.add(&history.Fork{Agent: l.id, Request: l.request(), Source: agentID("source")})
	l.now.learn(map[string]string{"inherited": "source"})
}

func (l *lifetimes) outcome() (id, result string) {
	return fmt.Sprint("call ", l.rng.IntN(40)), fmt.Sprint(l.rng.Uint32())
}

func (l *lifetimes) act() {
	id, result := l.outcome()
	if l.must(beginOf(l.id, id)).Begun {
		l.must(&effect.FinishEffect{Agent: l.id, End: effect.EffectEnd{ID: id, Result: []byte(result)}})
	}
	l.now.learn(map[string]string{id: result})
	l.create()
}

func (l *lifetimes) restore() {
	id, result := l.outcome()
	from := history.RestoredFrom{Version: l.rng.Uint64N(2) * l.rng.Uint64N(l.head+1)}
	e := effect.Archived{ID: id, State: hawser.EffectDone, Policy: hawser.OnUnknownAsk, Begun: 1, Included: l.rng.IntN(2) == 0, Result: []byte(result)}
	c := &history.RestoreJournal{Agent: l.id, From: from, LastMessage: l.head, Effects: []effect.Archived{e}}
	l.must(c)
	fsm.CheckStore(l.t, l.m)
	from.Journal = l.must(c).Number
	save := newSaveAt(l.id, int(l.head+1), l.request())
	save.Restored = &from
	l.add(save)
	l.create()
	for _, was := range l.trash {
		if from.Version != 0 && slices.Max(was.versions) >= from.Version {
			l.now.learn(was.results)
		}
	}
	l.now.learn(map[string]string{id: result})
}

func (l *lifetimes) delete() {
	l.recreator.delete()
	l.trash, l.now, l.sparedUntil = append(l.trash, l.now), lifetime{}, 0
}

func (l *lifetimes) undelete() {
	if len(l.trash) == 0 {
		return
	}
	l.live = l.must(&history.Undelete{Agent: l.id}).Number
	l.spared, l.sparedUntil = slices.Max(l.trash[len(l.trash)-1].versions), l.stamp+week
	for _, was := range slices.Backward(l.trash) {
		l.now.versions = slices.Concat(was.versions, l.now.versions)
		l.now.learn(was.results)
	}
	l.trash = nil
	l.create()
}

func (l *lifetimes) expire() {
	res := l.apply(&history.Expire{Agent: l.id, Head: l.live, Nonce: hawser.NewNonce()})[0]
	if isSpared := l.stamp < l.sparedUntil; isSpared != (res.Err != nil) {
		l.t.Errorf("spared: %t, but the expiry returns %v", isSpared, res.Err)
	} else if !isSpared {
		l.head, l.now = res.Number, lifetime{}
	}
}

func (l *lifetimes) prune() {
	for from := uint64(1); from < l.head; from += 512 {
		l.must(&history.Prune{Agent: l.id, Ranges: []history.NumberRange{{From: from, To: from + 511}}})
	}
	l.now.versions = slices.DeleteFunc(l.now.versions, func(n uint64) bool {
		return n != l.live && (n > l.spared || l.stamp >= l.sparedUntil)
	})
}

func (l *lifetimes) check() {
	fsm.CheckStore(l.t, l.m)
	l.see(func(v *fsm.View) error {
		got := lifetime{results: map[string]string{}}
		versions, _ := v.Versions(l.id, 0, hawser.MaxPage)
		for _, version := range slices.Backward(versions) {
			got.versions = append(got.versions, version.Number)
		}
		for _, e := range must(v.Journals().Effects(l.id, "", 0)) {
			got.results[e.ID] = string(must(v.Journals().Effect(l.id, e.ID)).Result)
		}
		if !slices.Equal(got.versions, l.now.versions) || !maps.Equal(got.results, l.now.results) {
			l.t.Errorf("the agent has %v, want %v", got, l.now)
		}
		return nil
	})
}

// Claim: from level 7 on, many deletes of a name do not displace the first one, or lose its effects.
func TestLifetimes_ManyDeletes(t *testing.T) {
	l := &lifetimes{recreator: newRecreator(t, table.Level7), rng: rand.New(rand.NewPCG(1, 0))}
	for range 70 {
		l.create()
		l.act()
		l.delete()
	}
	l.undelete()
	l.check()
}

// Claim: a purge removes the journal of an unfinished restore, and the state cannot follow without it.
func TestLifetimes_PurgeDuringRestore(t *testing.T) {
	l := &lifetimes{recreator: newRecreator(t, table.Level7)}
	open := []effect.Archived{{ID: "pay", State: hawser.EffectOpen, Policy: hawser.OnUnknownAsk, Begun: 1}}
	save := newSaveAt(l.id, 1, l.request())
	save.Restored = &history.RestoredFrom{Journal: l.must(&history.RestoreJournal{Agent: l.id, Effects: open}).Number}
	checkArchive(t, l.m)
	l.must(&history.Delete{Agent: l.id, Request: l.request(), Purge: true})
	if res := l.apply(save)[0]; !errors.Is(res.Err, hawser.ErrRefused) {
		t.Errorf("the save returns %v", res.Err)
	}
	l.check()
}
