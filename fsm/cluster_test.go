// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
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
