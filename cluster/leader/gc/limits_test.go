// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

// Claim: a retention pass begins early once the cluster has used an eighth of its spare space.
func TestJanitor_PrunesWhenDisksFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, spare := newFake(), int64(800)
		j := m.janitor()
		j.Spare = func() int64 { return spare }
		retention := task{name: "retention", step: j.prune}
		j.work(t.Context(), retention)
		m.due[agentID("a")] = []history.NumberRange{{From: 1, To: 3}}
		for _, step := range []struct{ spare, wantPruned int64 }{{800, 0}, {710, 0}, {690, 3}} {
			spare = step.spare
			time.Sleep(tickInterval)
			j.work(t.Context(), retention)
			if got := j.Stats().Pruned; got != step.wantPruned {
				t.Errorf("with %d spare bytes, %d versions were pruned, want %d", spare, got, step.wantPruned)
			}
		}
	})
}

// Claim: the janitor neither rewrites nor erases what does not fit into memory, and its tasks still finish.
func TestJanitor_SkipsStatesThatExceedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, id := newFake(), agentID("a")
		m.states[id] = []byte("state")
		m.dead[id] = history.Rewrite{Agent: id, Number: 9, Segment: 1, Dead: 1 << 20, Keyframe: 1000}
		m.erasures = []history.Erasure{{Agent: id, Segment: 2, To: 3, Base: 1, Next: 3}}
		j, refusals := m.janitor(), 0
		j.Reserve = func(context.Context, hawser.AgentID, ...uint64) (func(), error) {
			refusals++
			return nil, hawser.ErrTooLarge
		}
		j.rewriting.push([]gaps{{agent: id, ends: []uint64{8}}})
		if got := j.rewrite(t.Context()); got != finished {
			t.Errorf("the rewrite's outcome is %v, want finished", got)
		}
		for range 2 {
			if got := j.erase(t.Context()); got != finished {
				t.Errorf("the erasure's outcome is %v, want finished", got)
			}
			time.Sleep(eraseInterval)
		}
		if refusals != 2 {
			t.Errorf("the janitor asked for memory %d times, want once for each task", refusals)
		}
		if len(m.seen) != 0 {
			t.Errorf("the janitor proposed %v, want nothing", m.seen)
		}
	})
}
