// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slow returns after the duration given by the node's name.
func slow(ctx context.Context, node string) (time.Duration, error) {
	d, err := time.ParseDuration(node)
	if err == nil && !Sleep(ctx, d) {
		err = ctx.Err()
	}
	return d, err
}

// Nodes are asked at the same time. A node that fails or is too slow is left out.
func TestPollAll_WaitsUntilTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		got := PollAll(t.Context(), 3*time.Second, []string{"2s", "1h", "broken", "2500ms"}, slow)
		want := map[string]time.Duration{"2s": 2 * time.Second, "2500ms": 2500 * time.Millisecond}
		if took := time.Since(begin); !maps.Equal(got, want) || took != 3*time.Second {
			t.Errorf("%v after %v", got, took)
		}
	})
}

// PollEach yields answers as they arrive. Leaving the loop cancels the remaining calls and waits
// for them to return.
func TestPollEach_EndsWithTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int64
		var order []string
		begin := time.Now()
		for a := range PollEach(t.Context(), time.Minute, []string{"1h", "2s", "1s"}, func(ctx context.Context, node string) (time.Duration, error) {
			defer ended.Add(1)
			defer time.Sleep(time.Second)
			return slow(ctx, node)
		}) {
			if order = append(order, a.Node); len(order) == 2 {
				break
			}
		}
		if took := time.Since(begin); !slices.Equal(order, []string{"1s", "2s"}) || ended.Load() != 3 || took != 4*time.Second {
			t.Errorf("%v, %d calls ended after %v", order, ended.Load(), took)
		}
	})
}

func TestExcept_LeavesItsArgument(t *testing.T) {
	nodes := []string{"a", "b", "c"}
	if got := Except(nodes, "a", "x"); !slices.Equal(got, []string{"b", "c"}) || nodes[0] != "a" {
		t.Errorf("%v of %v", got, nodes)
	}
}
