// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim: a stream rereads the state after a matching event, and periodically after any other
// change. It reads nothing while the state is unchanged.
func TestAwait_ReadsOnlyAfterChange(t *testing.T) {
	s, _ := start(t)
	b, err := s.open()
	if err != nil {
		t.Fatal(err)
	}
	sub, err := b.Hub.Subscribe(watch.Filter{Namespace: "default", Name: "watched"}, b.Machine.Info().Revision)
	if err != nil {
		t.Fatal(err)
	}
	defer sub.Close()
	n := notifier{sub: sub, pollInterval: 100 * time.Millisecond}
	await := func(within time.Duration) (took time.Duration, err error) {
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		begin := time.Now()
		_, view, err := s.await(ctx, &n, b.Machine.Info())
		if err == nil {
			closeView(view)
		}
		return time.Since(begin), err
	}
	if took, err := await(350 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("nothing has changed, and it looked after %s: %v", took, err)
	}
	for _, tt := range []struct {
		agent string
		least time.Duration
	}{{"other", n.pollInterval}, {"watched", 0}} {
		// Make the change after the state is recorded in since, but before the wait starts.
		since := b.Machine.Info()
		if _, err := s.Save(t.Context(), saveOf(tt.agent, []byte("x"), 0)); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		_, view, err := s.await(t.Context(), &n, since)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := view.Agent(hawser.AgentID{Namespace: "default", Name: tt.agent}); err != nil {
			t.Errorf("agent %s in the view: %v", tt.agent, err)
		}
		closeView(view)
		if took := time.Since(begin); took < tt.least {
			t.Errorf("agent %s: it looked after %s", tt.agent, took)
		}
	}
}

// Claim: a stream survives an election, but ends on a node that is partitioned for longer, so that
// its reader moves to another node.
func TestLeaderCheck_EndsStreamsWhenPartitioned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := ""
		b := &Backend{Leader: func() wire.Leader { return wire.Leader{ID: leader} }}
		var c leaderCheck
		for _, step := range []struct {
			leader string
			after  time.Duration
			ends   bool
		}{
			{"n1", 0, false},
			{"", time.Hour, false},
			{"", 2 * time.Second, false},
			{"n2", time.Second, false},
			{"", time.Hour, false},
			{"", 2 * time.Second, false},
			{"", 2 * time.Second, true},
		} {
			time.Sleep(step.after)
			leader = step.leader
			if err := c.check(b); (err != nil) != step.ends || step.ends && !errors.Is(err, hawser.ErrUnavailable) {
				t.Errorf("%+v: %v", step, err)
			}
		}
	})
}
