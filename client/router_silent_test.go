// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Claim: after a round without success, a call returns to the nodes that have responded before it waits
// for a frozen leader again. Method: both followers answer their first attempt late and without a
// result, as they do while they forward it to the frozen leader.
func TestRoute_SilentNodeIsRetriedLast(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, _, a := startAtLeader(t)
		elected := time.Now().Add(time.Second)
		cluster.SetFault(func(ctx context.Context, call fakecluster.Call) (any, error) {
			switch {
			case call.Node == 0:
				return fakecluster.Hang(ctx, call)
			case call.Method == "Save" && time.Now().Before(elected):
				time.Sleep(450 * time.Millisecond)
				return fakecluster.Refuse(hawser.CodeOutcomeUnknown)(ctx, call)
			}
			return call.Execute()
		})
		time.AfterFunc(700*time.Millisecond, func() { // its success says nothing about the leader
			if _, err := a.Show(t.Context(), client.Stale()); err != nil {
				t.Error(err)
			}
		})
		if took := elapsed(func() { save(t, a) }); took < time.Second || took > 1500*time.Millisecond {
			t.Errorf("the save took %v, and a successor led after 1s", took)
		}
	})
}

// Claim: a call does not wait for a leader at which the previous call has timed out. Method:
// the first call reaches its deadline while the followers have no other leader.
func TestRoute_TimeoutOutlastsTheCall(t *testing.T) {
	for name, fault := range map[string]fakecluster.Fault{
		"frozen": fakecluster.Hang,
		"without a majority": func(ctx context.Context, call fakecluster.Call) (any, error) {
			time.Sleep(450 * time.Millisecond)
			return fakecluster.Refuse(hawser.CodeDeadline)(ctx, call)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) { saveAfterTimeout(t, fault) })
		})
	}
}

func saveAfterTimeout(t *testing.T, leaderFault fakecluster.Fault) {
	t.Helper()
	cluster, c, a := startAtLeader(t)
	elected := time.Now().Add(3 * time.Second)
	cluster.SetFault(func(ctx context.Context, call fakecluster.Call) (any, error) {
		switch {
		case call.Node == 0:
			return leaderFault(ctx, call)
		case call.Method == "Save" && time.Now().Before(elected):
			time.Sleep(450 * time.Millisecond)
			return fakecluster.Refuse(hawser.CodeOutcomeUnknown)(ctx, call)
		}
		return call.Execute()
	})
	ctx, cancel := context.WithTimeout(t.Context(), 1405*time.Millisecond)
	defer cancel()
	if _, err := c.Agent("b").Save(ctx, []byte("b")); err == nil {
		t.Fatal("a save succeeded without a leader")
	}
	time.Sleep(time.Until(elected))
	if took := elapsed(func() { save(t, a) }); took > 100*time.Millisecond {
		t.Errorf("the save took %v, although a successor led", took)
	}
}

// Claim: calls return to a leader that has recovered, soon after a follower has reached it, and also if
// no follower can reach it. Method: the leader misses one attempt.
func TestRoute_ReturnsToRecoveredLeader(t *testing.T) {
	for isCutOff, wait := range map[bool]time.Duration{false: time.Second, true: 6 * time.Second} {
		bubble(t, func(t *testing.T) {
			cluster, c, a := startAtLeader(t)
			cluster.SetFault(func(ctx context.Context, call fakecluster.Call) (any, error) {
				switch {
				case call.Node == 0:
					return fakecluster.Hang(ctx, call)
				case isCutOff:
					return fakecluster.Refuse(hawser.CodeUnavailable)(ctx, call)
				}
				return call.Execute()
			})
			ctx, cancel := context.WithTimeout(t.Context(), 600*time.Millisecond)
			defer cancel()
			if _, err := c.Agent("b").Save(ctx, []byte("b")); (err != nil) != isCutOff {
				t.Fatalf("followers cut off %t: %v", isCutOff, err)
			}
			time.Sleep(wait)
			var atFollowers atomic.Int32
			cluster.SetFault(func(_ context.Context, call fakecluster.Call) (any, error) {
				if call.Node != 0 {
					atFollowers.Add(1)
				}
				return call.Execute()
			})
			if save(t, a); atFollowers.Load() != 0 {
				t.Errorf("followers cut off %t: after %v, the save went to a follower", isCutOff, wait)
			}
		})
	}
}
