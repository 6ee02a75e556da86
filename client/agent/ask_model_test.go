// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var (
	askSeed  = flag.Uint64("ask.seed", 0, "seed of TestTurn_AskModel; 0 for another each time")
	askSteps = flag.Int("ask.steps", 12, "steps of the agent that asks in TestTurn_AskModel")
)

// faultInjector injects random faults into a group of agents. It is safe for concurrent use.
type faultInjector struct {
	mu  sync.Mutex
	rng *rand.Rand
}

func (r *faultInjector) in(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rng.IntN(n)
}

// lose drops some responses of the store after the request has taken effect.
func (r *faultInjector) lose(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	err := invoke(ctx, method, req, reply, conn, opts...)
	if r.in(12) == 0 {
		return status.Error(codes.Unavailable, "the answer is lost")
	}
	return err
}

// between injects a random fault between two operations of a step. It may fail the step with an
// outage, or call die to end the simulated process.
func (r *faultInjector) between(die context.CancelFunc) error {
	switch r.in(10) {
	case 0:
		return call.Transient(errors.New("somebody is away"))
	case 1:
		die()
		return errors.New("the process has died")
	}
	return nil
}

// faultyStep is a step that calls its fault hook between any two operations.
type faultyStep func(ctx context.Context, turn *agent.Turn[tally], trouble func() error) error

// instance runs an agent in a simulated process, and starts a new process whenever one dies. It
// returns when the agent finishes or the context ends.
func (r *faultInjector) instance(life context.Context, t *testing.T, endpoint, name string, step faultyStep) {
	t.Helper()
	for {
		c, err := simtest.Client(client.Config{Endpoints: []string{endpoint}, DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(r.lose)}})
		if err != nil {
			t.Error(err)
			return
		}
		ctx, die := context.WithCancel(life)
		cfg, _ := config(name, func(cfg *agent.Config[tally]) { cfg.Failover = true })
		err = agent.Run(ctx, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			return step(ctx, turn, func() error { return r.between(die) })
		})
		died := ctx.Err() != nil
		die()
		_ = c.Close()
		if !died && err != nil {
			t.Errorf("%s has ended: %v", name, err)
		}
		if !died || life.Err() != nil {
			return
		}
	}
}

// Claim: each question is asked once, is answered once, and gets the matching answer. This holds
// when responses of the store are lost, and when both agents are interrupted at any point and
// resume in other processes.
func TestTurn_AskModel(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		seed := *askSeed
		if seed == 0 {
			seed = testutil.Seed(t)
		}
		t.Logf("-ask.seed=%d", seed)
		r := &faultInjector{rng: rand.New(rand.NewPCG(seed, 0))}
		life, end := context.WithCancel(t.Context())
		var answerers, askers sync.WaitGroup
		defer answerers.Wait()
		defer end()
		answerer := func(ctx context.Context, turn *agent.Turn[tally], trouble func() error) error {
			if err := trouble(); err != nil {
				return err
			}
			q, err := turn.Message(ctx)
			if err = errors.Join(err, trouble()); err != nil {
				return err
			}
			turn.State.Heard = append(turn.State.Heard, string(q.Payload))
			turn.Answer(q, fmt.Append(nil, "re: ", string(q.Payload)))
			return trouble()
		}
		asker := func(ctx context.Context, turn *agent.Turn[tally], trouble func() error) error {
			if turn.State.N == *askSteps {
				return agent.Done
			}
			turn.State.N++
			for i := range 2 {
				if err := trouble(); err != nil {
					return err
				}
				limit, cancel := context.WithTimeout(ctx, time.Duration(20+r.in(2000))*time.Millisecond)
				answer, err := turn.Ask(limit, "answerer", fmt.Appendf(nil, "%d.%d", turn.State.N, i))
				cancel()
				if err != nil {
					return err
				}
				turn.State.Heard = append(turn.State.Heard, string(answer.Payload))
			}
			return trouble()
		}
		for range 2 {
			answerers.Go(func() { r.instance(life, t, cluster.Endpoint(0), "answerer", answerer) })
			askers.Go(func() { r.instance(life, t, cluster.Endpoint(0), "asker", asker) })
		}
		askers.Wait()
		var asked, answered []string
		for i := range *askSteps {
			for j := range 2 {
				q := fmt.Sprintf("%d.%d", i+1, j)
				asked, answered = append(asked, q), append(answered, "re: "+q)
			}
		}
		if state, _ := head(t, cluster.Client(), "asker"); !slices.Equal(state.Heard, answered) {
			t.Errorf("answered: %q", state.Heard)
		}
		if state, _ := head(t, cluster.Client(), "answerer"); !slices.Equal(state.Heard, asked) {
			t.Errorf("asked: %q", state.Heard)
		}
		empty(t, cluster.Client(), "asker")
		empty(t, cluster.Client(), "answerer")
	})
}
