// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Claim: after rejections by an overloaded node, a client sends fewer concurrent saves. Rejections
// by one agent's own limit or inbox do not reduce the concurrency, so other agents keep their speed.
func TestSave_AgentRateLimitDoesNotSlowOthers(t *testing.T) {
	type refusal struct {
		op     string
		reason hawser.Reason
	}
	for r, want := range map[refusal]int32{{op: "propose"}: 4, {op: wire.OpLimitSaves}: 16, {"emit", hawser.ReasonInboxFull}: 16} {
		bubble(t, func(t *testing.T) {
			cluster, c := start(t, 1)
			refuse := func(context.Context, fakecluster.Call) (any, error) {
				return nil, wire.ToStatus(&hawser.Error{Code: hawser.CodeOverloaded, Op: r.op, Reason: r.reason}, wire.Leader{})
			}
			cluster.SetFault(fakecluster.Script("Save", refuse, refuse, refuse, refuse))
			save(t, c.Agent("loop"))
			var arrived atomic.Int32
			cluster.SetFault(func(ctx context.Context, call fakecluster.Call) (any, error) {
				arrived.Add(1)
				return fakecluster.Hang(ctx, call)
			})
			ctx, cancel := context.WithCancel(t.Context())
			var crew sync.WaitGroup
			for i := range 32 {
				crew.Go(func() { _, _ = c.Agent(fmt.Sprint(i)).Save(ctx, nil) })
			}
			synctest.Wait()
			if got := arrived.Load(); got > want || got < want-1 { // allow one save fewer, because each save occupies slightly more than callWeight in the congestion window
				t.Errorf("after refusals of %q the client sends %d saves at once, want %d", r.op, got, want)
			}
			cancel()
			crew.Wait()
		})
	}
}
