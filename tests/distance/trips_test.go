// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package distance

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil"
)

const (
	nearRegions = 30 * time.Millisecond
	farRegions  = 150 * time.Millisecond
)

func atBothDistances(t *testing.T, test func(*regions)) {
	t.Helper()
	for _, roundTrip := range []time.Duration{nearRegions, farRegions} {
		t.Run(roundTrip.String(), func(t *testing.T) { inRegions(t, roundTrip, test) })
	}
}

// Claim: a small save does not wait for the round trip of another save.
func TestSmallSaves(t *testing.T) {
	testutil.Medium(t)
	atBothDistances(t, func(r *regions) {
		calls := r.saveAtRandom(100, func() { time.Sleep(4 * time.Second) })
		calls.check("random arrivals", 50, 1.1)
		calls.check("random arrivals", 99, 1.2)
	})
}

// Claim: large saves share their round trips, and delay small saves little.
func TestLargeSaves(t *testing.T) {
	testutil.Medium(t)
	atBothDistances(t, func(r *regions) {
		clients := r.dialMany(16)
		r.saveInLoops(clients, 100*kb, 10).check("100 KB from 16 clients", 50, 1.5)
		r.saveInLoops(clients[:1], 200*kb, 3).check("200 KB", 50, 1.5)
		r.saveInLoops(clients[:1], 1400*kb, 5).check("1.4 MB", 50, 3)
		small := r.saveAtRandom(40, func() { r.saveInLoops(clients[:2], 2*mb, 5).check("2 MB from two clients", 50, 10) })
		small.check("1 KB beside them", 50, 1.5)
	})
}

// Claim: no save of a burst fails, although a node admits only 16 uploads at once.
func TestBurstOfUploads(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, farRegions, func(r *regions) {
		r.saveInLoops(r.dialMany(64), 200*kb, 1).check("64 saves of 200 KB", 50, 20)
	})
}

// Claim: a client that does not know a state's size waits for only one read index.
func TestFirstRestore(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, farRegions, func(r *regions) {
		if err := r.save(r.dial().Agent("large"), 100*kb); err != nil {
			r.t.Fatal(err)
		}
		calls := &tally{r: r}
		for _, c := range r.dialMany(9) {
			time.Sleep(3 * r.roundTrip) // earlier polls end
			calls.time(func() error {
				_, err := c.Agent("large").Restore(r.t.Context())
				return err
			})
		}
		calls.check("first restore of 100 KB", 50, 1.9)
	})
}

// Claim: concurrent two-phase commits take little more than their two round trips.
func TestTwoPhaseCommits(t *testing.T) {
	testutil.Medium(t)
	atBothDistances(t, func(r *regions) {
		calls := &tally{r: r}
		var callers sync.WaitGroup
		for _, c := range r.dialMany(8) {
			txn := client.Txn{Participants: []client.TxnTask{{Agent: r.startVoter(c)}, {Agent: r.startVoter(c)}}}
			callers.Go(func() {
				time.Sleep(20 * r.roundTrip) // the voters claim their agents
				rng := rand.New(r.newSource())
				for range 10 {
					time.Sleep(time.Duration(rng.Int64N(int64(4 * r.roundTrip))))
					calls.time(func() error {
						_, err := c.Transact(r.t.Context(), txn)
						return err
					})
				}
			})
		}
		callers.Wait()
		calls.check("two-phase commits of 8 clients", 50, 2.4)
	})
}

// startVoter runs an agent that votes yes until the test ends, and returns its name.
func (r *regions) startVoter(c *client.Client) string {
	cfg := agent.Config[int]{Name: r.newAgent(c).ID().Name}
	cfg.Participant.Prepare = func(_ context.Context, n *int, _ client.TxnRequest) (*int, error) { return new(*n + 1), nil }
	wait := func(ctx context.Context, turn *agent.Turn[int]) error {
		_, err := turn.Message(ctx)
		return err
	}
	var runner sync.WaitGroup
	runner.Go(func() { _ = agent.Run(r.t.Context(), c, cfg, wait) }) // an early end fails the transactions
	r.t.Cleanup(runner.Wait)
	return cfg.Name
}
