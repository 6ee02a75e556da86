// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
)

// Claim: after a start and a preload, a save of a new client reads nothing from the engine, and a
// repeat is still recognised.
func TestMachine_Preload(t *testing.T) {
	const agents = 10_000
	fs := vfs.NewMem()
	i := &importer{t: t, m: open(t, "state", fsm.Options{FS: fs}), stamp: 1}
	saves := firstSaves(0, agents)
	i.apply(saves...)
	if err := i.m.Close(); err != nil {
		t.Fatal(err)
	}
	i.m = open(t, "state", fsm.Options{FS: fs})
	blocks := func(from int) int64 {
		before, _ := i.m.Metrics()
		for n := from; n < agents; n += 100 {
			i.must(newSave(saves[n].(*history.Save).Agent, "next", fmt.Sprint("next ", n)))
		}
		after, _ := i.m.Metrics()
		return after.CacheHits + after.CacheMisses - before.CacheHits - before.CacheMisses
	}
	if cold := blocks(0); cold < 200 {
		t.Fatalf("100 saves read only %d blocks without a preload", cold)
	}
	for more := true; more; {
		var err error
		if more, err = i.m.Preload(); err != nil {
			t.Fatal(err)
		}
	}
	if warm := blocks(99); warm > 10 { // two nonces may have the same 16 bits
		t.Errorf("100 saves read %d blocks", warm)
	}
	for _, n := range []int{0, 99, 5555} {
		if res := i.must(saves[n]); !res.Repeated || res.Number != 1 {
			t.Errorf("the repeat of save %d: %+v", n, res)
		}
	}
}
