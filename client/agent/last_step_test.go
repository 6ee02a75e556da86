// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// sealed is a codec that fetches a key from a service. The first fetch fails because the service is
// unavailable.
type sealed struct {
	agent.Codec

	asked *atomic.Int64
}

func (s sealed) Encode(state any) ([]byte, error) {
	if s.asked.Add(1) == 1 {
		return nil, fmt.Errorf("ask for the key: %w", syscall.ECONNREFUSED)
	}
	return s.Codec.Encode(state)
}

// Claim: the last step is repeated if an outage prevented its state from being encoded.
func TestRun_LastStateNotEncoded(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		var asked atomic.Int64
		cfg, events := config("a", func(cfg *agent.Config[tally]) { cfg.Codec = sealed{agent.JSON, &asked} })
		stop := start(t, c, cfg, upTo(0))
		eventually(t, "it is done", func() bool { return len(events.of(agent.Ended)) == 1 })
		if err := stop(); err != nil || asked.Load() != 2 {
			t.Errorf("encoded %d times, %v", asked.Load(), err)
		}
	})
}

// Claim: a transaction never sees the changes of a step that an outage ended, even if the state
// could not be restored.
func TestRun_OutageHidesStepFromTransactions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		var denied atomic.Int64
		deny := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			if strings.HasSuffix(method, "/Restore") && denied.Add(-1) == 0 {
				return nil, wire.ToStatus(&hawser.Error{Code: hawser.CodeStorageFull, Op: "restore"}, wire.Leader{})
			}
			return open(ctx, desc, conn, method, opts...)
		}
		c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithStreamInterceptor(deny)}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		cfg, events := config("a", func(cfg *agent.Config[tally]) {
			cfg.Participant.Prepare = func(_ context.Context, state *tally, req client.TxnRequest) (*tally, error) {
				state.Heard = append(state.Heard, string(req.Payload))
				return state, nil
			}
		})
		works, paying := make(chan struct{}), make(chan struct{})
		failed := false
		start(t, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			switch {
			case turn.State.N < 3:
				turn.State.N++
				return nil
			case !failed:
				failed = true
				close(works)
				<-paying
				turn.State.N = 100
				denied.Store(1)
				return call.Transient(errors.New("the model is away"))
			}
			_, err := turn.Message(ctx) // transactions can run during this wait
			return err
		})
		<-works
		time.AfterFunc(500*time.Millisecond, func() { close(paying) }) // after 500 ms, the transaction below has begun and is waiting for the step
		if _, err := cluster.Client().Transact(t.Context(), client.Txn{ID: "t", Participants: []client.TxnTask{{Agent: "a", Payload: []byte("paid")}}}); err != nil {
			t.Fatal(err)
		}
		if state, _ := head(t, cluster.Client(), "a"); state.N != 3 || len(state.Heard) != 1 {
			t.Errorf("the state is %+v; %v", state, events.of(agent.Stalled))
		}
	})
}
