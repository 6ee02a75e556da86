// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// filler is the ID prefix of effects that only fill a journal. The model does not track them.
const filler = "z"

// openFullSize opens a machine whose engine has the usual sizes.
func openFullSize(t *testing.T) *fsm.Machine {
	t.Helper()
	return open(t, t.TempDir(), fsm.Options{})
}

// Claim: a journal forgets only effects that no rollback or fork can reach, and never reruns an
// effect whose result it has dropped. Method: the test extends the model of [TestEffects_Model]
// with pins, retention, and more effects than a journal keeps. Whenever the journal forgets an
// effect, the model checks that this was allowed.
func TestEffects_ModelWithTrimming(t *testing.T) {
	testutil.Long(t)
	r := newEffectRun(t, table.Level3, openFullSize(t))
	names := []hawser.AgentID{agentID("a"), agentID("b"), agentID("c")}
	n := 0
	steps := func(count int) {
		for range count {
			n++
			r.step(t, r.rng, n, names[r.rng.IntN(len(names))], names, r.apply, r.counts)
			r.follow()
		}
	}
	for age := range 3 {
		r.first += 6
		for steps(120); len(r.agents) == 0; {
			steps(1)
		}
		id := names[slices.IndexFunc(names, func(id hawser.AgentID) bool { return r.agents[id] != nil })]
		r.pay(id, fmt.Sprint("e", 100+age))
		r.fill(id, 260, hawser.MaxEffectResult)
		r.fill(id, hawser.MaxEffects, 0)
		r.save(id)
		r.fill(id, 400, 0)
		r.follow() // the journal must not trim anything yet, because all versions still exist
		r.retain(id, age%2 == 0)
		r.fill(id, 400*(age+1), 0)
		r.follow()
		steps(60)
		fsm.CheckStore(t, r.m)
		if r.compare(t, r.m); age == 1 {
			r.restore()
		}
	}
	r.saw("forgotten", "dropped")
}

// must applies commands in one entry, and fails if one is refused.
func (r *effectRun) must(commands ...fsm.Command) []table.Result {
	r.t.Helper()
	results := r.all(commands...)
	for i, res := range results {
		if res.Err != nil {
			r.t.Fatalf("%T: %v", commands[i], res.Err)
		}
	}
	return results
}

func beginOf(id hawser.AgentID, call string) *effect.BeginEffect {
	return &effect.BeginEffect{Agent: id, ID: call, Nonce: hawser.NewNonce(), Policy: hawser.OnUnknownRetry}
}

// save saves a version, and creates the agent if it does not exist.
func (r *effectRun) save(id hawser.AgentID) {
	a := r.agents[id]
	if a == nil {
		a = &effectAgent{effects: map[string]*modelEffect{}, mine: map[string]bool{}, versions: map[uint64]map[string]bool{0: {}}, pending: map[string]bool{}}
		r.agents[id] = a
	}
	a.next(r.must(newSaveAt(id, 0, history.Request{Nonce: hawser.NewNonce(), Seen: a.head}))[0].Number, a.versions[a.head])
	delete(a.versions, 0)
}

// pay runs an effect and tracks it in the model.
func (r *effectRun) pay(id hawser.AgentID, call string) {
	res := r.must(beginOf(id, call), &effect.FinishEffect{Agent: id, End: effect.EffectEnd{ID: call, Result: []byte("paid")}})
	r.agents[id].write(call, modelEffect{state: hawser.EffectDone, result: "paid", key: res[0].Effect.Key})
	r.agents[id].pending[call] = true
}

// fill runs count effects with results of the given size.
func (r *effectRun) fill(id hawser.AgentID, count, size int) {
	r.t.Helper()
	for result := make([]byte, size); count > 0; {
		var commands []fsm.Command
		for ; count > 0 && len(commands) < 100 && len(commands)*size < 256<<10; count-- {
			call := fmt.Sprintf("%s%06d-%d", filler, r.index, count)
			commands = append(commands, beginOf(id, call), &effect.FinishEffect{Agent: id, End: effect.EffectEnd{ID: call, Result: result}})
		}
		r.must(commands...)
	}
}

// retain removes all versions except the newest and, optionally, a random one that it pins.
func (r *effectRun) retain(id hawser.AgentID, isAll bool) {
	a := r.agents[id]
	numbers := slices.Sorted(maps.Keys(a.versions))
	pinned := numbers[r.rng.IntN(len(numbers))]
	r.must(&history.Pin{Agent: id, Number: pinned, Pinned: !isAll})
	v := r.view()
	defer v.Close()
	for _, number := range numbers[:len(numbers)-1] {
		if r.must(&history.Prune{Agent: id, Ranges: []history.NumberRange{{From: number, To: number}}, Stamp: v.RetentionStamp()})[0].Pruned > 0 {
			delete(a.versions, number)
		}
	}
	if !isAll {
		r.must(&history.Pin{Agent: id, Number: pinned})
	}
}

func (r *effectRun) view() *fsm.View {
	v, err := r.m.View()
	if err != nil {
		r.t.Fatal(err)
	}
	return v
}

// show reads an effect from the agent's journal.
func (r *effectRun) show(id hawser.AgentID, call string) (hawser.Effect, error) {
	v := r.view()
	defer v.Close()
	return v.Journals().Effect(id, call)
}

// follow updates the model to match what the machine has trimmed from the journals: removed effects
// and dropped results. It fails the test if the machine trimmed anything that it was required to
// keep.
func (r *effectRun) follow() {
	r.t.Helper()
	for id, a := range r.agents {
		for call, e := range a.effects {
			got, err := r.show(id, call)
			switch {
			case errors.Is(err, hawser.ErrNotFound):
				r.forget(id, call)
			case err != nil || got.State != e.state:
				r.t.Fatalf("%s %s is %v (%v), want %v", id, call, got.State, err, e.state)
			case !got.Inherited && !a.mine[call]: // a save repeated the outcome of an inherited effect, so the fork now has its own copy of the result
				own := *e
				own.gone = got.ResultGone
				a.write(call, own)
			case got.ResultGone && !e.gone:
				e.gone = true
				r.counts["dropped"]++
			}
		}
	}
}

func (r *effectRun) forget(id hawser.AgentID, call string) {
	r.t.Helper()
	a := r.agents[id]
	for number, reflects := range a.versions {
		if !reflects[call] {
			r.t.Fatalf("%s has forgotten %s, which version %d does not reflect", id, call, number)
		}
	}
	for other, b := range r.agents {
		if other != id && b.effects[call] == a.effects[call] {
			r.t.Fatalf("%s has forgotten %s, which it shares with %s", id, call, other)
		}
	}
	for _, reflects := range a.versions {
		delete(reflects, call)
	}
	delete(a.effects, call)
	delete(a.mine, call)
	r.counts["forgotten"]++
}

// journal returns the number of an agent's effects and the total size of their results.
func (r *effectRun) journal(id hawser.AgentID) (count int, bytes int64) {
	v := r.view()
	defer v.Close()
	for after := ""; ; {
		page, err := v.Journals().Effects(id, after, hawser.MaxPage)
		if err != nil {
			r.t.Fatal(err)
		}
		if len(page) == 0 {
			return count, bytes
		}
		for _, e := range page {
			count, bytes, after = count+1, bytes+e.ResultSize, e.ID
		}
	}
}

// A journal that was full before the upgrade accepts new effects after the upgrade, whether it was
// full by count, by result bytes or by open effects. The journal keeps the results that the agent's
// next step may need, and otherwise 16 MiB of results.
func TestEffects_FullJournalContinuesAfterUpgrade(t *testing.T) {
	testutil.Medium(t)
	r := newEffectRun(t, table.Level2, openFullSize(t))
	many, large, unsettled := agentID("many"), agentID("large"), agentID("unsettled")
	for _, id := range []hawser.AgentID{many, large, unsettled} {
		r.save(id)
	}
	const slots = hawser.MaxEffectResults / hawser.MaxEffectResult
	r.fill(many, hawser.MaxEffects, 0)
	r.pay(large, "first")
	r.fill(large, slots-1, hawser.MaxEffectResult)
	for i := range slots {
		r.must(beginOf(unsettled, fmt.Sprint(i)))
	}
	for id := range r.agents {
		if res := r.apply(beginOf(id, "next")); res.Err == nil {
			t.Fatalf("%s is not full", id)
		}
	}
	r.must(&fsm.RaiseLevel{Level: table.Level3})
	for id := range r.agents {
		r.fill(id, 10, hawser.MaxEffectResult)
	}
	if e, err := r.show(large, "first"); err != nil || string(e.Result) != "paid" {
		t.Errorf("a result that no version has yet: %+v, %v", e, err)
	}
	r.save(large)
	r.pay(large, "last")
	if count, bytes := r.journal(large); count != slots+11 || bytes > hawser.MaxEffectResults+int64(len("paid")) || bytes < hawser.MaxEffectResults-hawser.MaxEffectResult {
		t.Errorf("%d effects with %d bytes of results", count, bytes)
	}
	if res := r.apply(beginOf(large, "first")); res.Begun || !errors.Is(res.Err, hawser.ErrEffectResultGone) {
		t.Errorf("an effect whose result was dropped: %+v", res)
	}
	fsm.CheckStore(t, r.m)
}

// Claim: a journal keeps its effects for as long as an old version or a fork can reach them, and
// then shrinks to 10,000 effects. Rolled-back effects are always kept. A restore lists at most
// 10,000 effects. The journal's size above its free allowance counts toward the namespace's quota.
func TestEffects_RememberedWhileReachable(t *testing.T) {
	testutil.Medium(t)
	r := newEffectRun(t, table.Level3, openFullSize(t))
	a, fork := agentID("a"), agentID("fork")
	expect := func(when string, want int) {
		t.Helper()
		r.save(a)
		r.fill(a, 100, 0)
		if count, _ := r.journal(a); count != want {
			t.Fatalf("%s: %d effects, want %d", when, count, want)
		}
	}
	r.save(a)
	r.pay(a, "rolled back")
	r.agents[a].next(r.must(&history.Rollback{Agent: a, Request: history.Request{Nonce: nonce("back"), Seen: 1}, Number: 1})[0].Number, map[string]bool{})
	r.fill(a, hawser.MaxEffects+499, 0)
	r.must(&history.Pin{Agent: a, Number: 1, Pinned: true})
	r.save(a)
	r.must(&history.Prune{Agent: a, Ranges: []history.NumberRange{{From: 2, To: 2}}})
	expect("with a pin", 10_600)

	v := r.view()
	defer v.Close()
	listed := 0
	if err := v.Journals().EffectsAt(a, 1, func(hawser.Effect) error { listed++; return nil }); err != nil || listed != hawser.MaxEffects {
		t.Errorf("a restore lists %d effects: %v", listed, err)
	}
	r.must(&quota.SetLimits{Namespace: a.Namespace, Bytes: 100_000}, &quota.Count{Namespace: a.Namespace})
	if res := r.apply(beginOf(a, "too many")); !errors.Is(res.Err, hawser.ErrStorageFull) {
		t.Errorf("beyond the quota: %v", res.Err)
	}
	r.must(&quota.SetLimits{Namespace: a.Namespace})

	r.must(&history.Fork{Agent: fork, Source: a, Request: history.Request{Nonce: nonce("fork")}})
	r.must(&history.Pin{Agent: a, Number: 1}, &history.Prune{Agent: a, Ranges: []history.NumberRange{{From: 1, To: 1}}})
	expect("with a fork", 10_700)
	r.must(&history.Delete{Agent: fork, Request: history.Request{Nonce: nonce("delete"), Seen: 1}})
	expect("when nothing reaches them", hawser.MaxEffects+1)
	if _, err := r.show(a, "rolled back"); err != nil {
		t.Error(err)
	}
	fsm.CheckStore(t, r.m)
}
