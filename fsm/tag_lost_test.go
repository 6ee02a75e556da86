// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
)

func (q *queueTester) saveTagged(name string, tags ...string) {
	q.t.Helper()
	s := q.saving(name)
	s.Tags = &table.Tags{List: tags}
	q.do(s)
}

func (q *queueTester) rollBackTo(name string, number uint64) hawser.Version {
	q.t.Helper()
	return q.do(&history.Rollback{Agent: agentID(name), Request: q.request(name), Number: number}).Version
}

// A rollback keeps the agent's tags below level 11. From then on it sets those of its version, also of a
// version from before the upgrade.
func TestRollback_SetsTagsFromLevel11(t *testing.T) {
	q := newQueueTester(t, table.Level10)
	q.saveTagged("a", "open")
	q.saveTagged("a", "closed")
	if v := q.rollBackTo("a", 1); !slices.Equal(v.Tags, []string{"closed"}) || v.LostTags != nil {
		t.Errorf("at level 10, the agent has the tags %q and has lost %q", v.Tags, v.LostTags)
	}
	q.do(&fsm.RaiseLevel{Level: table.Level11})
	if v := q.rollBackTo("a", 1); !slices.Equal(v.Tags, []string{"open"}) || !slices.Equal(v.LostTags, []string{"closed"}) {
		t.Errorf("at level 11, the agent has the tags %q and has lost %q", v.Tags, v.LostTags)
	}
}

// An agent that has lost more tags than a version can list is marked instead, and a query finds the mark.
func TestRollback_MarksManyLostTags(t *testing.T) {
	q := newQueueTester(t, table.Level11)
	q.saveTagged("a")
	var v hawser.Version
	for i := range hawser.MaxLostTags + 2 {
		q.saveTagged("a", fmt.Sprint(i))
		if v = q.rollBackTo("a", 1); i < hawser.MaxLostTags && len(v.LostTags) != i+1 {
			t.Fatalf("after %d rollbacks, the agent has lost %q", i+1, v.LostTags)
		}
	}
	q.see(func(view *fsm.View) error {
		if found, _ := findAll(t, view, "", false, tag.Lost([]string{hawser.ManyLostTags})...); len(found) != 1 {
			t.Errorf("found %q for the mark, and the agent has lost %q", found, v.LostTags)
		}
		return nil
	})
	fsm.CheckStore(t, q.m)
}

// If the recipient is claimed and has no version, its first save gets the tags of the first message. A purge
// discards the messages and the tags.
func TestSendTagging_ToClaimedAgent(t *testing.T) {
	q := newQueueTester(t, table.Level11)
	for _, name := range []string{"kept", "purged"} {
		lease := q.newLease()
		q.do(&claim.OpenLease{Lease: lease, Instance: "owner", TTL: time.Minute})
		q.do(&claim.Acquire{Resource: claim.Of(agentID(name)), Lease: lease})
		q.do(&history.SendTagging{SendMessage: *q.sending(name), Tags: []string{"first"}})
		q.do(&history.SendTagging{SendMessage: *q.sending(name), Tags: []string{"second"}})
	}
	if v := q.do(q.saving("kept")).Version; !slices.Equal(v.Tags, []string{"first"}) {
		t.Errorf("the first version has the tags %q, want those of the first message", v.Tags)
	}
	q.do(&history.Delete{Agent: agentID("purged"), Request: q.request("purged"), Purge: true})
	if left := q.messages("purged"); len(left) > 0 {
		t.Errorf("the purge has left the messages %v", left)
	}
	s := q.saving("purged")
	s.Force = true
	if v := q.do(s).Version; len(v.Tags) > 0 {
		t.Errorf("a new agent has the tags %q of the purged agent", v.Tags)
	}
	fsm.CheckStore(t, q.m)
}

// The tags that wait for a claimed agent's first save survive a full restore.
func TestSendTagging_SurvivesARestore(t *testing.T) {
	q := newQueueTester(t, table.Level11)
	q.acquire("a", "owner")
	q.do(&history.SendTagging{SendMessage: *q.sending("a"), Tags: []string{"open", "user=anna"}})
	q.lose()
	if v := q.do(q.saving("a")).Version; !slices.Equal(v.Tags, []string{"open", "user=anna"}) {
		t.Errorf("the first version has the tags %q, want those of the message", v.Tags)
	}
}
