// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

func (q *queueTester) tagging(name string, tags ...string) *history.Save {
	s := q.saving(name)
	s.Tags = &table.Tags{List: tags}
	return s
}

// wantTagged checks the names of the live and the deleted agents that have a tag.
func (q *queueTester) wantTagged(tag, live, deleted string) {
	q.t.Helper()
	fsm.CheckStore(q.t, q.m)
	q.see(func(v *fsm.View) error {
		for isDeleted, want := range map[bool]string{false: live, true: deleted} {
			if got, _ := findAll(q.t, v, "", isDeleted, tag); strings.Join(got, " ") != want {
				return fmt.Errorf("tag %q, deleted %t: found %q, want %q", tag, isDeleted, got, want)
			}
		}
		return nil
	})
}

// Claim: queries match the model while names are deleted and reused far more often than in
// TestMachine_Model, and after a restore.
func TestTags_ModelOfReusedNames(t *testing.T) {
	testutil.SkipUnderRace(t)
	g := newGenerator(t, rand.New(rand.NewPCG(testutil.Seed(t), 0)))
	g.apply(1, &fsm.RaiseLevel{Level: table.Level5})
	for n := range 400 {
		id := g.name()
		a := g.model.agent(id)
		q := history.Request{Nonce: nonce(fmt.Sprint(n)), Seen: a.live}
		commands := []fsm.Command{&history.Delete{Agent: id, Request: q, Keep: true}}
		switch choice := g.rng.IntN(20); {
		case choice < 9:
			q.Seen = a.head()
			commands = g.save(id, a, q, nil, "")
		case choice < 14:
			commands[0] = []fsm.Command{
				&history.Undelete{Agent: id}, &history.Delete{Agent: id, Request: q, Purge: true}, &history.Reclaim{Agent: id},
				&history.EmptyTrash{Agents: []hawser.AgentID{id}, Before: g.model.time + 1}, &history.Fork{Agent: id, Request: q, Source: g.name()},
			}[choice-9]
		}
		for _, c := range commands {
			g.apply(int64(n+1)*1e6, c)
		}
		fsm.CheckStore(t, g.m)
		(&importer{t: t, m: g.m}).see(func(v *fsm.View) error { g.model.checkTags(v); return nil })
	}
	restore(t, g.m).see(func(v *fsm.View) error { g.model.checkLiveTags(v); return nil })
}

// Claim: no label becomes a tag through an upgrade or a restore, and no tag becomes a label.
func TestTags_AreNotLabels(t *testing.T) {
	q := newQueueTester(t, table.Level4)
	old := q.saving("old", "hawser.tag.x=", "hawser.tag=x", "hawser.order=1", "tags=x")
	q.do(old)
	q.do(&fsm.RaiseLevel{Level: table.Level5})
	q.do(q.tagging("new", "x"))
	q.lose()
	q.wantTagged("x", "new", "")
	for name, want := range map[string]map[string]string{"old": old.Labels, "new": nil} {
		v := q.do(&history.Rollback{Agent: agentID(name), Request: q.request(name), Number: 1}).Version
		if !maps.Equal(v.Labels, want) {
			t.Errorf("%s has the labels %q, want %q", name, v.Labels, want)
		}
	}
}

// Claim: if a leader of 0.3.0 imports tags, this replica stores the same record as that leader, and no
// index.
func TestTags_ImportBelowLevel5(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.do(q.tagging("a", "x"))
	items := archived(t, q.m, "", "")
	q.importer = newImporter(t, q.stamp)
	q.start()
	q.must(&fsm.RaiseLevel{Level: table.Level4})
	q.fill(rand.New(rand.NewPCG(1, 2)), items)
	q.must(q.end(items))
	q.wantTagged("x", "", "")
	if v := q.do(&history.Undelete{Agent: agentID("a")}).Version; v.Tags != nil || v.Labels["\x00tags"] != "0\nx" {
		t.Errorf("the version has the tags %q and the labels %q", v.Tags, v.Labels)
	}
}

// Claim: an agent that retention expires leaves the results.
func TestTags_Expiry(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.do(q.tagging("a", "x"))
	stamp := q.do(&history.SetRetention{Namespace: hawser.DefaultNamespace, Rules: &hawser.Retention{ExpireAfter: time.Hour}}).Revision
	q.stamp += int64(2 * time.Hour)
	q.do(&history.Expire{Agent: agentID("a"), Head: 1, Stamp: uint64(stamp)})
	q.wantTagged("x", "", "")
}

// Claim: a page ends after 10,000 agents that do not match. Its cursor leads to the remaining matches,
// and is too short to identify a name.
func TestTags_ShortPage(t *testing.T) {
	q := newQueueTester(t, table.Level5)
	q.do(q.tagging("chat/wanted", "x"))
	q.stamp += 1e9
	for batch := range 21 {
		var saves []fsm.Command
		for i := range 500 {
			s := newSave(agentID(fmt.Sprint("chat/", batch, "-", i)), "", "")
			s.Tags, saves = &table.Tags{List: []string{"x"}}, append(saves, s)
		}
		q.apply(saves...)
	}
	q.see(func(v *fsm.View) error {
		if names, cursors := findAll(t, v, "chat/wanted", false, "x"); len(names) != 1 || len(cursors) != 1 || len(cursors[0]) > 8+3 {
			t.Errorf("found %q, with the cursors %x", names, cursors)
		}
		return nil
	})
}
