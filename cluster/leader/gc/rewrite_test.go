// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"runtime"
	"testing"

	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: building a keyframe needs no second copy of the state besides the packed form. Method: for
// a highly compressible state, the total allocation is smaller than the state.
func TestJanitor_KeyframeMemory(t *testing.T) {
	testutil.Medium(t)
	m := newFake()
	id := agentID("a")
	m.states[id] = make([]byte, 64<<20)
	j := m.janitor()
	var before, after runtime.MemStats
	for range 2 { // the first fills the pools
		runtime.ReadMemStats(&before)
		content, parts, err := j.keyframe(history.Rewrite{Agent: id, Number: 9})
		if err != nil || content.Size != 64<<20 || len(content.Data)+len(parts) == 0 {
			t.Fatalf("%+v, %v", content, err)
		}
		runtime.ReadMemStats(&after)
	}
	if got := after.TotalAlloc - before.TotalAlloc; got > 40<<20 {
		t.Errorf("%d bytes for a state of 64 MiB", got)
	}
}
