// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// dialFullStream returns a client whose appends fail like those to a full stream while isFull is set. A
// full stream accepts only resets.
func dialFullStream(t *testing.T, endpoint string, isFull *atomic.Bool) *client.Client {
	t.Helper()
	grows := func(e *hawserv1.StreamEntry) bool { return !e.GetDiscard() }
	reject := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if r, ok := req.(*hawserv1.AppendStreamRequest); ok && isFull.Load() && slices.ContainsFunc(r.GetEntries(), grows) {
			return wire.ToStatus(&hawser.Error{Code: hawser.CodeStorageFull, Op: "append to stream"}, wire.Leader{})
		}
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	c, err := simtest.Client(client.Config{Endpoints: []string{endpoint}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(reject)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Claim: a full stream repeats neither a step nor an effect. Readers get a reset instead of a partial
// text, the step is saved at once, and the next step streams again.
func TestStream_Full(t *testing.T) {
	// callModel streams one chunk that fits, and then n chunks that do not.
	type callModel func(ctx context.Context, n int) error
	effect := func(n int) func(context.Context, *agent.Turn[tally], callModel) error {
		return func(ctx context.Context, turn *agent.Turn[tally], call callModel) error {
			_, err := turn.Effect(ctx, "model", hawser.OnUnknownRetry, func(ctx context.Context, _ string) ([]byte, error) { return nil, call(ctx, n) })
			return err
		}
	}
	const ofTurn = `turn-1="fits" reset:turn-1 turn-2="next" commit:turn-2 end:finished`
	const ofEffect = `model="fits" reset:model turn-1="next" commit:turn-1 end:finished`
	for name, tt := range map[string]struct {
		step func(context.Context, *agent.Turn[tally], callModel) error
		want string
	}{
		"during the step":        {func(ctx context.Context, _ *agent.Turn[tally], call callModel) error { return call(ctx, 3) }, ofTurn},
		"at the end of the step": {func(ctx context.Context, _ *agent.Turn[tally], call callModel) error { return call(ctx, 1) }, ofTurn},
		"before a save": {func(ctx context.Context, turn *agent.Turn[tally], call callModel) error {
			err := call(ctx, 1)
			_, saveErr := turn.Save(ctx)
			return errors.Join(err, saveErr)
		}, ofTurn},
		"during an effect":        {effect(3), ofEffect},
		"at the end of an effect": {effect(1), ofEffect},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				var isFull atomic.Bool
				c := dialFullStream(t, simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0), &isFull)
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				cfg, _ := config("chat", func(cfg *agent.Config[tally]) { cfg.Every = 100 })
				calls := 0
				err := agent.Run(ctx, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
					if turn.State.N++; turn.State.N == 2 {
						if turn.Version() == 0 {
							t.Error("the first step was not saved")
						}
						isFull.Store(false)
						return errors.Join(turn.Stream(ctx, "next"), agent.Done)
					}
					return tt.step(ctx, turn, func(ctx context.Context, n int) error {
						calls++
						err := turn.Stream(ctx, "fits")
						for range n {
							time.Sleep(time.Second) // the writer sends the previous chunk
							isFull.Store(true)
							err = errors.Join(err, turn.Stream(ctx, "too much"))
						}
						return err
					})
				})
				if err != nil || calls != 1 {
					t.Fatalf("Run returned %v after %d calls of the model, want 1 call", err, calls)
				}
				if got := streamedEvents(t, c, "chat"); got != tt.want {
					t.Errorf("the stream is\n%s, want\n%s", got, tt.want)
				}
			})
		})
	}
}
