// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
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
