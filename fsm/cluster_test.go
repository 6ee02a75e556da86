// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// Only a cluster restored from an archive can replace another cluster. It can replace at most one
// cluster, and the ID of the replaced cluster is stored.
func TestContinue(t *testing.T) {
	g := newGenerator(t, rand.New(rand.NewPCG(1, 2)))
	g.run(0, 50)
	items := archived(t, g.m, "", "")
	i := newImporter(t, g.stamp(0))
	continued := func(first byte, want error) {
		t.Helper()
		if res := i.apply(&fsm.Continue{Cluster: [16]byte{first}})[0]; !errors.Is(res.Err, want) {
			t.Errorf("cluster %d: %v, want %v", first, res.Err, want)
		}
	}
	i.start()
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	continued(7, hawser.ErrUnavailable)
	i.fill(rand.New(rand.NewPCG(1, 2)), items)
	i.must(i.end(items))
	before := i.m.Info()
	if before.Continues != ([16]byte{}) {
		t.Errorf("it continues %x unasked", before.Continues)
	}
	continued(0, hawser.ErrInvalid)
	for range 2 {
		continued(7, nil)
	}
	continued(8, hawser.ErrRefused)
	continued(9, nil) // accepted but ignored, because 9 is this cluster's own ID
	if info := i.m.Info(); info.Continues != ([16]byte{7}) || info.Revision != before.Revision || info.Generation != before.Generation {
		t.Errorf("%+v after %+v", info, before)
	}
	fsm.CheckStore(t, i.m)
	i = newImporter(t, g.stamp(0))
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{9}, Generation: 78})
	i.must(&fsm.RaiseLevel{Level: table.Level2})
	continued(7, hawser.ErrRefused) // rejected, because this cluster was not restored from an archive
}

// A recovered cluster pauses retention from its first leader on, however old its data is. If the data
// has an earlier feature level, the pause begins when the level rises. Later leaders do not renew it.
func TestSucceed_PausesRetention(t *testing.T) {
	for _, level := range []uint32{table.Level1, table.Level4, table.Level5} {
		i := newImporter(t, int64(time.Hour))
		check := func(when string, want time.Time) {
			t.Helper()
			if got := i.m.Info().RetentionPausedUntil; !got.Equal(want) {
				t.Errorf("level %d, %s: paused until %v, want %v", level, when, got, want)
			}
		}
		i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{1}, Generation: 1})
		i.must(&fsm.RaiseLevel{Level: level})
		check("before the recovery", time.Time{})
		if err := i.m.Succeed([16]byte{2}, 2); err != nil {
			t.Fatal(err)
		}
		i.stamp += int64(1000 * time.Hour)
		until := time.Unix(0, i.stamp).Add(history.RestorePause)
		leader := &fsm.LeaderStart{Term: 2, Node: "n1-bbbbbbbb", ClusterID: [16]byte{2}, Generation: 2}
		i.must(leader)
		if level < table.Level5 {
			check("before the level rises", time.Time{})
			i.must(&fsm.RaiseLevel{Level: table.Level5})
		}
		check("with the first leader", until)
		i.stamp += int64(time.Hour)
		i.must(leader)
		check("with the second leader", until)
		i.must(&history.ResumeRetention{})
		i.must(leader)
		check("after it was resumed", time.Time{})
		fsm.CheckStore(t, i.m)
	}
}

// newCluster returns an empty machine whose cluster ID begins with id.
func newCluster(t *testing.T, id byte, level uint32) *importer {
	t.Helper()
	i := newImporter(t, 1e18)
	i.must(&fsm.LeaderStart{Term: 1, Node: "n1-aaaaaaaa", ClusterID: [16]byte{id}, Generation: 1})
	i.must(&fsm.RaiseLevel{Level: level})
	return i
}

// restoreCluster returns a new cluster that has imported a.
func restoreCluster(t *testing.T, id byte, a *snapshot.Archive, keepsKeys bool) *importer {
	t.Helper()
	i, h, items := newCluster(t, id, fsm.MaxLevel), a.Header(), collected(a.Encoded())
	i.must(&history.ImportStart{Archive: i.name, Generation: uint64(h.Generation), Revision: uint64(h.Revision)})
	i.fill(rand.New(rand.NewPCG(1, 2)), items)
	end := i.end(items)
	end.Source, end.KeepsKeys = h.ClusterID, keepsKeys
	i.must(end)
	fsm.CheckStore(t, i.m)
	return i
}

// newKey returns the idempotency key of an effect that no journal contains.
func (i *importer) newKey() string {
	i.t.Helper()
	id, v := agentID("shop"), must(i.m.View())
	defer v.Close()
	seen := must(v.Tx().Agent(id)).Head
	save := newSave(id, "open", fmt.Sprint("save ", seen))
	save.Request.Seen = seen
	number := i.must(save).Version.Number
	key := i.must(&effect.BeginEffect{Agent: id, ID: "pay", Nonce: nonce("pay"), Policy: hawser.OnUnknownRetry}).Effect.Key
	i.must(&history.Delete{Agent: id, Request: history.Request{Nonce: nonce(fmt.Sprint("delete ", number)), Seen: number}})
	return key
}

// Claim: an effect has the same key after an upgrade, and in each cluster of a series of restores and
// recoveries that begins at any level. A copy has its own keys, and passes them on.
func TestKeys_SurviveReplacements(t *testing.T) {
	const want = "hawser-89027a31bea047b959ef4760a9a396da" // the key of release 0.9.0
	for _, level := range []uint32{table.Level4, table.Level10, table.Level11} {
		check := func(when string, i *importer, want string) {
			t.Helper()
			if got := i.newKey(); got != want {
				t.Errorf("from level %d, %s: key %s, want %s", level, when, got, want)
			}
		}
		first := newCluster(t, 1, level)
		check("at first", first, want)
		a := fullBackup(t, first.m)
		first.must(&fsm.RaiseLevel{Level: fsm.MaxLevel})
		check("after the upgrade", first, want)

		second := restoreCluster(t, 2, a, true)
		check("before Continue", second, want)
		base := fullBackup(t, second.m)
		second.must(&fsm.Continue{Cluster: [16]byte{7}}) // a cluster that was lost before its first backup
		check("after Continue", second, want)

		chain := replayed(t, base, [][]byte{incrementSince(t, second.m, base.Header().Position)}, increment.Selection{})
		third := restoreCluster(t, 3, chain, true)
		check("after a restore of increments", third, want)
		if err := third.m.Succeed([16]byte{4}, 1<<31); err != nil {
			t.Fatal(err)
		}
		check("after a recovery", third, want)
		check("after a restore of the recovered cluster", restoreCluster(t, 5, fullBackup(t, third.m), true), want)

		copied := restoreCluster(t, 6, a, false)
		own := copied.newKey()
		if own == want {
			t.Errorf("from level %d: a copy has the key of its source", level)
		}
		base = fullBackup(t, copied.m)
		check("after a restore of a copy", restoreCluster(t, 8, base, true), own)
		copied.must(&fsm.Continue{Cluster: [16]byte{7}})
		check("after a late Continue", copied, want)
		if incrementSince(t, copied.m, base.Header().Position) != nil {
			t.Errorf("from level %d: an increment continues an archive with other keys", level)
		}
	}
}

// Claim: data of an earlier level keeps its keys through recoveries, once the level has risen.
func TestSucceed_KeepsKeysOfEarlierLevels(t *testing.T) {
	for _, level := range []uint32{table.Level1, table.Level10} {
		i := newCluster(t, 1, level)
		want := i.newKey()
		for id := byte(2); id <= 3; id++ {
			if err := i.m.Succeed([16]byte{id}, uint64(id)); err != nil {
				t.Fatal(err)
			}
		}
		i.must(&fsm.RaiseLevel{Level: fsm.MaxLevel})
		if got := i.newKey(); got != want {
			t.Errorf("from level %d: key %s, want %s", level, got, want)
		}
		fsm.CheckStore(t, i.m)
	}
}

// Claim: a separated copy has a new ID and replaces no cluster. It keeps its generation and its keys, and
// accepts leaders only from its own node.
func TestSeparate(t *testing.T) {
	first := newCluster(t, 1, fsm.MaxLevel)
	want := first.newKey()
	i := restoreCluster(t, 2, fullBackup(t, first.m), true)
	i.must(&fsm.Continue{Cluster: [16]byte{1}})
	generation := i.m.Info().Generation
	for id := byte(3); id <= 4; id++ {
		i.must(&fsm.Separate{Cluster: [16]byte{id}, NodeCluster: [16]byte{2}})
		i.must(&fsm.LeaderStart{Term: uint64(id), Node: "n1-aaaaaaaa", ClusterID: [16]byte{2}, Generation: 1})
		h := fullBackup(t, i.m).Header()
		if h.ClusterID != [16]byte{id} || h.Continues != [16]byte{} || h.Generation != generation {
			t.Errorf("got the header %+v, want cluster %d in generation %d without a predecessor", h, id, generation)
		}
		if got := i.newKey(); got != want {
			t.Errorf("got the key %s, want %s", got, want)
		}
	}
	foreign := &fsm.LeaderStart{Term: 9, Node: "n2-aaaaaaaa", ClusterID: [16]byte{1}, Generation: 1}
	if err := i.apply(foreign)[0].Err; !errors.Is(err, hawser.ErrRefused) {
		t.Errorf("a foreign leader: got %v, want a refusal", err)
	}
	if err := i.apply(&fsm.Separate{})[0].Err; !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("without ids: got %v, want invalid", err)
	}
	fsm.CheckStore(t, i.m)
}
