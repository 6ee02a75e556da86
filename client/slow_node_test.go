// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// A timeout blames the cluster only if no node answers.
func TestRead_TimeoutAtANodeThatAnswers(t *testing.T) {
	for name, tc := range map[string]struct {
		arrange func(*fakecluster.Cluster)
		isSlow  bool
	}{
		"slow": {func(c *fakecluster.Cluster) { c.SetFault(fakecluster.Hang) }, true},
		"reports the timeout": {func(c *fakecluster.Cluster) {
			c.SetFault(func(context.Context, fakecluster.Call) (any, error) {
				return nil, wire.ToStatus(context.DeadlineExceeded, wire.Leader{})
			})
		}, true},
		"down": {func(c *fakecluster.Cluster) { c.Stop() }, false},
		"unreachable": {func(c *fakecluster.Cluster) {
			for i := range 3 {
				c.Blackhole(i, true)
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			for _, timeout := range []time.Duration{time.Second / 2, 3 * time.Second, 10 * time.Second} {
				bubble(t, func(t *testing.T) {
					cluster, c := start(t, 3)
					tc.arrange(cluster)
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					_, err := c.Retention(ctx, "")
					wantError(t, err, hawser.ErrUnavailable)
					if got := errors.Is(err, wire.ErrSlowNode); got != tc.isSlow {
						t.Errorf("after %v, the node counts as slow: %v, want %v: %v", timeout, got, tc.isSlow, err)
					}
					if got := strings.Contains(err.Error(), "no node answers"); got == tc.isSlow {
						t.Errorf("after %v, the cluster counts as down: %v, want %v: %v", timeout, got, !tc.isSlow, err)
					}
				})
			}
		})
	}
}

// A call that has timed out at a node that answers does not blame the cluster, although its last attempts
// fail at other nodes.
func TestRead_TimeoutBeforeOtherFailures(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		var hasHung atomic.Bool
		cluster.SetFault(func(ctx context.Context, call fakecluster.Call) (any, error) {
			if !hasHung.Swap(true) {
				return fakecluster.Hang(ctx, call)
			}
			// The first attempt took 500 ms, so the call ends during the pause after this round.
			async.Sleep(ctx, 245*time.Millisecond)
			return fakecluster.Break(ctx, call)
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Retention(ctx, ""); !errors.Is(err, wire.ErrSlowNode) {
			t.Errorf("got %v, want an error about a slow node", err)
		}
	})
}
