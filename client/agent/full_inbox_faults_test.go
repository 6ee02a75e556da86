// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const (
	floodedHub = "chat/hub"
	// Each flooding sender has floodSteps steps, and each step sends floodBurst numbered findings.
	floodSenders, floodSteps, floodBurst = 6, 8, 3
)

// flood is a served hub with a full inbox, and its senders. The hub takes only the empty messages that fill
// its inbox until isDraining is set, so an earlier rollback of the hub loses no finding.
type flood struct {
	t          *testing.T
	rng        *rand.Rand
	nodes      *hawsertest.Cluster
	isDraining atomic.Bool
	killWorker func()
}

// Claim: senders that wait for a full inbox are listed, and deliver each message once and in order. Method: kill
// leaders and workers, and roll the hub and the senders back, in a seeded order.
func TestServe_FullInboxUnderFaults(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		f := &flood{t: t, rng: rand.New(rand.NewPCG(testutil.Seed(t), 0)), nodes: simtest.StartCluster(t, 3, simtest.InMemory)}
		c := f.nodes.Client()
		fillInbox(t, c, floodedHub)
		for i := range floodSenders {
			post(t, c, fmt.Sprint("chat/", i), slices.Repeat([]string{"go"}, floodSteps)...)
		}
		f.startWorker()
		faults := slices.Repeat([]func(sender string){f.restartLeader, f.restartWorker, f.rollBack, f.rollBackHub}, 3)
		f.rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		for _, fault := range faults {
			fault(f.awaitWaitingSender())
			time.Sleep(time.Duration(f.rng.Int64N(int64(3 * time.Second))))
		}

		f.isDraining.Store(true)
		const total = floodSenders * floodSteps * floodBurst
		var hub tally
		for began := time.Now(); len(hub.Heard) < total; time.Sleep(5 * time.Second) {
			if time.Since(began) > 5*time.Minute {
				t.Fatalf("%d of %d findings have arrived, and %q wait", len(hub.Heard), total, f.waitingSenders())
			}
			hub, _ = head(t, c, floodedHub)
		}
		time.Sleep(10 * time.Second)
		hub, _ = head(t, c, floodedHub)
		heard := map[string]int{}
		for _, finding := range hub.Heard {
			sender, number, _ := strings.Cut(finding, " ")
			heard[sender]++
			if want := fmt.Sprint(heard[sender]); number != want {
				t.Fatalf("got the finding %s of %s, want %s", number, sender, want)
			}
		}
		if len(hub.Heard) != total {
			t.Errorf("%d findings have arrived, want %d", len(hub.Heard), total)
		}
		if waiting := f.waitingSenders(); len(waiting) > 0 {
			t.Errorf("%q still wait", waiting)
		}
	})
}

// startWorker starts a worker with a connection of its own. Its slots are too few for all senders.
func (f *flood) startWorker() {
	c, err := simtest.Client(client.Config{Endpoints: []string{f.nodes.Endpoint(0), f.nodes.Endpoint(1), f.nodes.Endpoint(2)}})
	if err != nil {
		f.t.Fatal(err)
	}
	service := agent.Service[tally]{Prefix: "chat", Concurrency: 2, Config: agent.Config[tally]{
		Logger:      slog.New(slog.DiscardHandler),
		Participant: agent.Participant[tally]{Prepare: keepState},
	}}
	ctx, cancel := context.WithCancel(f.t.Context())
	var worker sync.WaitGroup
	worker.Go(func() { _ = agent.Serve(ctx, c, service, f.step) }) // the closed connection ends it
	f.killWorker = sync.OnceFunc(func() {
		_ = c.Close()
		cancel()
		worker.Wait()
	})
	f.t.Cleanup(f.killWorker)
}

func keepState(_ context.Context, state *tally, _ client.TxnRequest) (*tally, error) {
	return state, nil
}

func (f *flood) step(ctx context.Context, turn *agent.Turn[tally]) error {
	name := turn.Claim().Agent().ID().Name
	if name == floodedHub {
		return f.collect(ctx, turn)
	}
	if _, err := turn.Message(ctx); err != nil {
		return err
	}
	for range floodBurst {
		turn.State.N++
		turn.Send(floodedHub, fmt.Append(nil, name, " ", turn.State.N))
	}
	return nil
}

// collect takes one message every two seconds, or as many as it can once the hub is draining.
func (f *flood) collect(ctx context.Context, turn *agent.Turn[tally]) error {
	limit := hawser.MaxConsumed
	if !f.isDraining.Load() {
		limit = 1
		if !async.Sleep(ctx, 2*time.Second) {
			return ctx.Err()
		}
	}
	for range limit {
		m, err := turn.Message(ctx)
		if err != nil {
			return err
		}
		if len(m.Payload) > 0 {
			turn.State.Heard = append(turn.State.Heard, string(m.Payload))
			return nil
		}
	}
	return nil
}

// waitingSenders returns the agents that are listed as waiting for the hub.
func (f *flood) waitingSenders() (names []string) {
	for w, err := range f.nodes.Client().Waiting(f.t.Context(), "chat") {
		if err != nil {
			f.t.Fatal(err)
		}
		if w.Kind == hawser.WaitingInbox && w.ID == floodedHub {
			names = append(names, w.Agent.Name)
		}
	}
	return names
}

// awaitWaitingSender begins transactions with senders until one has given its step up, and returns that sender.
func (f *flood) awaitWaitingSender() string {
	var waiting []string
	eventually(f.t, "a sender waits in the cluster", func() bool {
		sender := fmt.Sprint("chat/", f.rng.IntN(floodSenders))
		_ = transactAll(f.t.Context(), f.nodes.Client(), "paid", sender) // a killed worker's claim may abort it
		waiting = f.waitingSenders()
		return len(waiting) > 0
	})
	return waiting[f.rng.IntN(len(waiting))]
}

func (f *flood) restartLeader(string) { f.nodes.Restart(f.nodes.KillLeader()) }

func (f *flood) restartWorker(string) {
	f.killWorker()
	f.startWorker()
}

func (f *flood) rollBackHub(string) { f.rollBack(floodedHub) }

// rollBack rolls an agent back to its newest version. It stops the worker first, so that no step is undone.
func (f *flood) rollBack(name string) {
	f.killWorker()
	defer f.startWorker()
	time.Sleep(time.Second)
	a := f.nodes.Client().Agent(name)
	v, err := a.ShowVersion(f.t.Context(), 0)
	if err != nil {
		f.t.Fatal(err)
	}
	if _, err := a.Rollback(f.t.Context(), v.Number, client.Overwrite(), client.Force()); err != nil {
		f.t.Fatal(err)
	}
}
