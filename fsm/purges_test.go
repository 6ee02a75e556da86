// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// purges returns the number of purges.
func (i *importer) purges() (count uint64) {
	i.t.Helper()
	i.see(func(v *fsm.View) (err error) {
		count, err = v.Purges()
		return err
	})
	return count
}

// purged returns how many of the agents must be removed from an archive of revision at.
func (i *importer) purged(at hawser.Revision, agents ...hawser.AgentID) (n int) {
	i.t.Helper()
	i.see(func(v *fsm.View) error {
		for _, id := range agents {
			purged, err := v.Purged(id, at)
			if err != nil {
				return err
			}
			if purged {
				n++
			}
		}
		return nil
	})
	return n
}

func (i *importer) see(look func(*fsm.View) error) {
	i.t.Helper()
	v, err := i.m.View()
	if err != nil {
		i.t.Fatal(err)
	}
	defer v.Close()
	if err := look(v); err != nil {
		i.t.Fatal(err)
	}
}

// Claim: the machine remembers each purged agent with the revision of the purge, so that the agent
// can be removed from older archives. An ordinary delete is not a purge, a retried purge counts
// once, and a later agent with the same name is unaffected.
func TestPurges(t *testing.T) {
	i := newImporter(t, 1e18)
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{8}, Generation: 77})
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	del := func(name string, seen uint64, purge bool) hawser.Revision {
		t.Helper()
		return i.must(&history.Delete{
			Agent: agentID(name), Request: history.Request{Nonce: nonce(name + "delete"), Seen: seen}, Keep: !purge, Purge: purge,
		}).Revision
	}
	i.must(newSave(agentID("kept"), "a", "a"))
	i.must(newSave(agentID("purged"), "b", "b"))
	del("kept", 1, false)
	if count := i.purges(); count != 0 || i.purged(0, agentID("kept")) != 0 {
		t.Errorf("%d purges after a delete that can be undone", count)
	}
	at := del("purged", 1, true)
	if again := del("purged", 1, true); again != at {
		t.Errorf("the repeat made revision %d after %d", again, at)
	}
	anew := newSave(agentID("purged"), "c", "c")
	anew.Request.Seen = 2
	i.must(anew)
	if count := i.purges(); count != 1 || i.purged(at-1, agentID("purged")) != 1 || i.purged(at, agentID("purged")) != 0 || i.purged(0, agentID("kept")) != 0 {
		t.Errorf("purged at revision %d; %d purges", at, count)
	}
	fsm.CheckStore(t, i.m)
}

// A deleted agent can be purged whether or not it is still in the trash, and a retry also purges
// it. The purge covers archives made just before the delete. The agent then cannot be undeleted,
// and a new agent with the same name is not purged.
func TestPurges_DeletedBefore(t *testing.T) {
	i := newImporter(t, 1e18)
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{8}, Generation: 77})
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	id := agentID("a")
	purge := &history.Delete{Agent: id, Request: history.Request{Nonce: nonce("purge")}, Purge: true}
	saved := i.must(newSave(id, "a", "a")).Revision
	if res := i.apply(purge)[0]; !errors.Is(res.Err, hawser.ErrConflict) {
		t.Errorf("purged an agent that the request has not seen: %+v", res)
	}
	i.must(&history.Delete{Agent: id, Request: history.Request{Nonce: nonce("delete"), Seen: 1}, Keep: true})
	for range 2 {
		i.must(purge)
		if res := i.apply(&history.Undelete{Agent: id})[0]; !errors.Is(res.Err, hawser.ErrNotFound) {
			t.Errorf("brought back after the purge: %+v", res)
		}
	}
	i.must(&history.Delete{Agent: agentID("only in archives"), Request: history.Request{Nonce: nonce("other")}, Purge: true})
	anew := newSave(id, "b", "b")
	anew.Request.Seen = 2
	at := i.must(anew).Revision
	if i.purged(saved, id, agentID("only in archives")) != 2 || i.purged(at, id) != 0 {
		t.Errorf("archives up to revision %d must not have the agents, one of revision %d may", saved, at)
	}
	fsm.CheckStore(t, i.m)
}

// Claim: the machine remembers 65,536 purges permanently. It remembers any further purge for as
// long as the agent's tombstone exists, even if the agent exists only in archives.
func TestPurges_Many(t *testing.T) {
	testutil.Long(t)
	const kept, more, group = 1 << 16, 300, 512
	i := &importer{t: t, m: open(t, "state", fsm.Options{FS: vfs.NewMem()}), stamp: 1e18}
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{8}, Generation: 77})
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	saved := i.must(newSave(agentID("0"), "a", "a")).Revision
	i.must(&history.Delete{Agent: agentID("0"), Request: history.Request{Nonce: nonce("0"), Seen: 1}, Purge: true})
	ids := []hawser.AgentID{agentID("0")}
	var purges []fsm.Command
	for n := 1; n < kept+more; n++ {
		ids = append(ids, agentID(fmt.Sprint(n)))
		purges = append(purges, &history.Delete{Agent: ids[n], Request: history.Request{Nonce: nonce(ids[n].Name)}, Purge: true})
	}
	for group := range slices.Chunk(purges, group) {
		i.apply(group...)
	}
	tombs := ids[:group]
	i.must(&history.PruneTombstones{Agents: tombs, Before: 1e18}) // the tombstones are too recent to be pruned
	if n := i.purged(saved, tombs...); n != group {
		t.Errorf("%d of %d purges are remembered while there are tombs", n, group)
	}
	i.must(&history.PruneTombstones{Agents: tombs, Before: 1e18 + 1})
	if n := i.purged(saved, ids...); n != kept {
		t.Errorf("%d purges are remembered for good, want %d", n, kept)
	}
}
