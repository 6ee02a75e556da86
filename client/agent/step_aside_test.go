// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// The old build lacks the price of a seat.
type (
	oldSeat struct{ Bookings int }
	newSeat struct{ Bookings, Price int }
)

const hallName = "halls/main"

// hall is an agent whose state is a list of seats, and whose transactions book the first seat.
type hall struct {
	t       *testing.T
	cluster *hawsertest.Cluster
	log     logLines
	// name is the name under which the next process runs the agent.
	name string
	// isPool is set if the next process is a pool.
	isPool bool

	mu    sync.Mutex
	calls []string
}

func withHall(t *testing.T, test func(h *hall)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		h := &hall{t: t, name: hallName, cluster: simtest.StartCluster(t, 1, simtest.InMemory)}
		if _, err := client.SaveJSON(t.Context(), h.cluster.Client().Agent(hallName), []newSeat{{Price: 20}}); err != nil {
			t.Fatal(err)
		}
		test(h)
	})
}

// record adds a call to the list, unless it repeats the previous one.
func (h *hall) record(call string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls = slices.Compact(append(h.calls, call))
}

func (h *hall) checkCalls(want ...string) {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Equal(h.calls, want) {
		h.t.Errorf("got the calls %q, want %q", h.calls, want)
	}
}

func awaitMessage[S any](ctx context.Context, turn *agent.Turn[S]) error {
	_, err := turn.Message(ctx)
	return err
}

// runSeats starts a process, and fails the test if Run returns before stop is called.
func runSeats[S any](h *hall, name string, book func(*S), step agent.Step[[]S]) (stop func()) {
	cfg := agent.Config[[]S]{Name: h.name, Logger: h.log.logger()}
	cfg.IsTransient = func(error) bool { return true } // must not prevent the release
	cfg.Participant.Prepare = func(_ context.Context, seats *[]S, _ client.TxnRequest) (*[]S, error) {
		h.record(name + " prepares")
		book(&(*seats)[0])
		return seats, nil
	}
	cfg.Participant.Rollback = func(context.Context, hawser.TxnID) error {
		h.record(name + " rolls back")
		return nil
	}
	c := instance(h.t, h.cluster, name)
	run := func(ctx context.Context) error { return agent.Run(ctx, c, cfg, step) }
	if h.isPool {
		pool := agent.Pool[[]S]{Prefix: "halls/", Logger: cfg.Logger}
		pool.New = func(string) (agent.Config[[]S], agent.Step[[]S]) { return cfg, step }
		run = func(ctx context.Context) error { return agent.RunPool(ctx, c, pool) }
	}
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); ctx.Err() == nil {
			h.t.Errorf("%s: Run has returned %v", name, err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	h.t.Cleanup(stop)
	time.Sleep(time.Second)
	return stop
}

func (h *hall) runOld(name string, step agent.Step[[]oldSeat]) {
	runSeats(h, name, func(s *oldSeat) { s.Bookings++ }, step)
}

func (h *hall) runNew() (stop func()) {
	return runSeats(h, "new", func(s *newSeat) { s.Bookings++ }, awaitMessage)
}

func (h *hall) book(want error) {
	h.t.Helper()
	_, err := h.cluster.Client().Transact(h.t.Context(), client.Txn{Participants: ask(hallName, "")})
	if !errors.Is(err, want) {
		h.t.Fatalf("got %v, want %v; the log:\n%s", err, want, h.log.matches("(.+\n)"))
	}
	time.Sleep(time.Second)
}

func (h *hall) checkOwner(want string) {
	h.t.Helper()
	if got := ownerOf(h.t, h.cluster.Client(), hallName); got != want {
		h.t.Errorf("got the owner %q, want %q", got, want)
	}
}

// Claim: an old build rolls back, and leaves the transaction to a waiting build. It remains a standby.
func TestRun_OldBuildStepsAside(t *testing.T) {
	busy := func(context.Context, *agent.Turn[[]oldSeat]) error {
		time.Sleep(time.Second)
		return nil
	}
	failing := func(context.Context, *agent.Turn[[]oldSeat]) error { return errors.New("the model is down") }
	for _, step := range []agent.Step[[]oldSeat]{awaitMessage[[]oldSeat], busy, failing} {
		withHall(t, func(h *hall) {
			h.runOld("old", step)
			stopNew := h.runNew()
			h.book(nil)
			h.checkCalls("old prepares", "old rolls back", "new prepares")
			got, err := client.RestoreJSON[[]newSeat](h.t.Context(), h.cluster.Client().Agent(hallName))
			if want := []newSeat{{1, 20}}; !slices.Equal(got, want) {
				h.t.Errorf("got %v and %v, want %v", got, err, want)
			}
			if h.log.has("does not confirm", "") {
				h.t.Error("the log blames the cluster for the release")
			}
			stopNew()
			time.Sleep(time.Second)
			h.checkOwner("old")
		})
	}
}

// Claim: a pool with an old build also leaves the transaction to a waiting build.
func TestRunPool_OldBuildStepsAside(t *testing.T) {
	withHall(t, func(h *hall) {
		h.isPool = true
		h.runOld("old", awaitMessage)
		eventually(h.t, "the pool owns the agent", func() bool { return ownerOf(h.t, h.cluster.Client(), hallName) == "old" })
		h.isPool = false
		h.runNew()
		h.book(nil)
		h.checkCalls("old prepares", "old rolls back", "new prepares")
	})
}

// Claim: without a waiting process, an old build keeps the agent and warns once per transaction. A build
// that starts before the deadline still gets the transaction.
func TestRun_OldBuildAlone(t *testing.T) {
	withHall(t, func(h *hall) {
		h.runOld("old", awaitMessage)
		h.book(hawser.ErrTxnAborted)
		h.checkOwner("old")
		if got := h.log.matches(`WARN .*cannot vote.*(Price)`); len(got) != 1 {
			h.t.Errorf("got %d warnings with the field, want 1", len(got))
		}
		var deploy sync.WaitGroup
		defer deploy.Wait()
		deploy.Go(func() {
			time.Sleep(time.Second)
			h.runNew()
		})
		h.book(nil)
	})
}

// Claim: each old process releases the agent only once for one transaction.
func TestRun_OldBuildsDoNotAlternate(t *testing.T) {
	withHall(t, func(h *hall) {
		h.runOld("a", awaitMessage)
		h.runOld("b", awaitMessage)
		h.book(hawser.ErrTxnAborted)
		h.checkCalls("a prepares", "a rolls back", "b prepares", "b rolls back", "a prepares", "a rolls back")
		h.runNew()
		h.book(nil)
	})
}

// Claim: an old build does not interrupt an effect to release the agent.
func TestRun_OldBuildFinishesItsEffect(t *testing.T) {
	withHall(t, func(h *hall) {
		pay := func(ctx context.Context, _ string) ([]byte, error) {
			time.Sleep(4 * time.Second)
			return nil, ctx.Err()
		}
		h.runOld("old", func(ctx context.Context, turn *agent.Turn[[]oldSeat]) error {
			err := turn.Wait(ctx, func(ctx context.Context) error {
				_, err := turn.Effect(ctx, "pay", hawser.OnUnknownAsk, pay)
				return err
			})
			return errors.Join(err, awaitMessage(ctx, turn))
		})
		h.runNew()
		h.book(nil)
		effect, err := h.cluster.Client().Agent(hallName).ShowEffect(h.t.Context(), "pay")
		if effect.State != hawser.EffectDone {
			h.t.Errorf("got the state %v and %v, want a finished effect", effect.State, err)
		}
	})
}

// Claim: under "hawser agent run", an old build does not interrupt its step, because it cannot release the
// claim.
func TestRun_OldBuildWithInheritedClaim(t *testing.T) {
	withHall(t, func(h *hall) {
		claim, err := h.cluster.Client().Agent(hallName).Claim(h.t.Context())
		if err != nil {
			h.t.Fatal(err)
		}
		h.runNew()
		h.t.Setenv("HAWSER_AGENT", "default/"+hallName)
		h.t.Setenv("HAWSER_FENCE", strconv.FormatUint(claim.Fence().Token, 10))
		h.name = "default/" + hallName
		h.runOld("old", awaitMessage)
		h.book(hawser.ErrTxnAborted)
		h.checkCalls("old prepares", "old rolls back") // after the abort
	})
}
