// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package model_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// The old build lacks the price of a seat, so it cannot vote in a booking.
type (
	oldSeat struct{ Bookings int }
	newSeat struct{ Bookings, Price int }
)

// rollout is an agent whose processes have two builds, together with the model of its bookings.
type rollout struct {
	t      *testing.T
	client *client.Client
	// stops holds a function for each running process, and nil for the others. Process 0 has the new build.
	stops [3]func()
	want  int

	mu sync.Mutex
	// reserved holds the transactions whose external work is done, and not rolled back.
	reserved map[string]bool
}

// Claim: a booking commits exactly if a new build runs, whichever process owns the agent. No field is lost,
// no Rollback undoes the work of a commit, no reservation remains, and no call to Run returns.
//
// Method: a random sequence of starts, stops and bookings runs in virtual time.
func TestRollout_Model(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	simtest.Run(t, func(t *testing.T) {
		r := &rollout{t: t, client: simtest.Start(t), reserved: map[string]bool{}}
		if _, err := client.SaveJSON(t.Context(), r.client.Agent("hall"), []newSeat{{Price: 20}}); err != nil {
			t.Fatal(err)
		}
		for i := range 40 {
			r.toggle(rng.IntN(len(r.stops)))
			time.Sleep(time.Second)
			r.book(fmt.Sprint("booking-", i))
		}
	})
}

// toggle starts or stops a process.
func (r *rollout) toggle(process int) {
	switch {
	case r.stops[process] != nil:
		r.stops[process]()
		r.stops[process] = nil
	case process == 0:
		r.stops[process] = startBuild(r, func(s *newSeat) { s.Bookings++ })
	default:
		r.stops[process] = startBuild(r, func(s *oldSeat) { s.Bookings++ })
	}
}

// setReserved changes a reservation, and returns its previous value.
func (r *rollout) setReserved(id hawser.TxnID, isReserved bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	previous := r.reserved[id.ID]
	r.reserved[id.ID] = isReserved
	return previous
}

func startBuild[S any](r *rollout, book func(*S)) (stop func()) {
	cfg := agent.Config[[]S]{Name: "hall", Logger: slog.New(slog.DiscardHandler)}
	cfg.Participant.Prepare = func(_ context.Context, seats *[]S, req client.TxnRequest) (*[]S, error) {
		r.setReserved(req.ID, true)
		book(&(*seats)[0])
		return seats, nil
	}
	cfg.Participant.Rollback = func(_ context.Context, id hawser.TxnID) error {
		time.Sleep(100 * time.Millisecond) // a next owner would overtake the rollback
		r.setReserved(id, false)
		return nil
	}
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		err := agent.Run(ctx, r.client, cfg, func(ctx context.Context, turn *agent.Turn[[]S]) error {
			_, err := turn.Message(ctx)
			return err
		})
		if err != nil || ctx.Err() == nil {
			r.t.Errorf("Run has returned %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

func (r *rollout) book(id string) {
	ctx := r.t.Context()
	_, err := r.client.Transact(ctx, client.Txn{ID: id, Timeout: 3 * time.Second, Participants: []client.TxnTask{{Agent: "hall"}}})
	wantErr := hawser.ErrTxnAborted
	if r.stops[0] != nil {
		wantErr = nil
		r.want++
	}
	if !errors.Is(err, wantErr) {
		r.t.Fatalf("%s: got %v, want %v", id, err, wantErr)
	}
	time.Sleep(time.Second)
	if got := r.setReserved(hawser.TxnID{ID: id}, false); got != (err == nil) {
		r.t.Errorf("%s: got a reservation: %t, after the result %v", id, got, err)
	}
	got, err := client.RestoreJSON[[]newSeat](ctx, r.client.Agent("hall"))
	if want := []newSeat{{r.want, 20}}; !slices.Equal(got, want) {
		r.t.Fatalf("%s: got %v and %v, want %v", id, got, err, want)
	}
}
