// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// slowLog delays each command, and handles any number of commands concurrently.
type slowLog time.Duration

func (l slowLog) Submit(context.Context, fsm.Command) (fsm.Result, error) {
	time.Sleep(time.Duration(l))
	return fsm.Result{}, nil
}

// Claim: while small commands are being committed, the parts of all saves are staged one at a time
// with pauses, but no part is delayed beyond its save's limit. An idle node stages four parts at a
// time, as does a node whose parts share their syncs. Method: saves of 8 parts, in virtual time.
func TestStager_TakesTurns(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name              string
		busy, sharesSyncs bool
		saves             int
		gap, want         time.Duration
	}{
		{"idle", false, false, 1, maxPartGap, 2 * ms},
		{"busy", true, false, 1, maxPartGap, 15 * ms},
		{"busy, with slow syncs", true, true, 1, maxPartGap, 2 * ms},
		{"two saves", true, false, 2, maxPartGap, 31 * ms},
		{"a caller in a hurry", true, false, 1, 0, 2 * ms},
	} {
		s, _ := start(t)
		b := *s.backend.Load()
		synctest.Test(t, func(t *testing.T) {
			b.Proposer, b.scheduler = slowLog(ms), newUploadScheduler()
			b.SharesSyncs = func() bool { return tt.sharesSyncs }
			if tt.busy {
				b.Machine.Disk().Pacer.Committed(ms)
			}
			began := time.Now()
			var saves sync.WaitGroup
			for range tt.saves {
				saves.Go(func() {
					st := newStager(t.Context(), &b, [16]byte{1}, false, tt.gap)
					defer st.close()
					for range 8 {
						_ = st.put([]byte("part")) // wait returns the error
					}
					if err := st.wait(); err != nil {
						t.Error(err)
					}
				})
			}
			saves.Wait()
			if took := time.Since(began); took != tt.want {
				t.Errorf("%s: %s, want %s", tt.name, took, tt.want)
			}
		})
	}
}

// Claim: between regions, a busy node still spaces the parts, and does not wait for their results.
func TestUploadScheduler_SpacesDistantParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler, began := newUploadScheduler(), time.Now()
		var pacer flowcontrol.Pacer
		pacer.Committed(time.Millisecond)
		for range 5 {
			scheduler.take(t.Context(), &pacer, 30*time.Millisecond, time.Now().Add(maxPartGap))
		}
		if took, want := time.Since(began), 4*2*partTime; took != want {
			t.Errorf("five parts took %v, want %v", took, want)
		}
	})
}

// Claim: the node delays the parts of a large save only as far as the caller's timeout allows.
func TestGapFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		said := func(timeout time.Duration) context.Context {
			md, _ := metadata.FromOutgoingContext(wire.WithIdleTimeout(t.Context(), timeout))
			return metadata.NewIncomingContext(t.Context(), md)
		}
		bounded, cancel := context.WithTimeout(said(time.Minute), 8*time.Second)
		defer cancel()
		for name, tt := range map[string]struct {
			ctx  context.Context
			want time.Duration
		}{
			"patient":        {said(time.Minute), maxPartGap},
			"short patience": {said(time.Second), 5 * time.Millisecond},
			"no timeout":     {t.Context(), 6 * time.Millisecond},
			"a deadline":     {bounded, 5 * time.Millisecond},
		} {
			if got := gapFor(tt.ctx, 800*record.PartSize-1); got != tt.want {
				t.Errorf("%s: %s, want %s", name, got, tt.want)
			}
		}
	})
}

// Claim: a save that exceeds the remaining staging capacity is rejected before its first part.
func TestSaveParts_RejectedWithoutCapacity(t *testing.T) {
	s, _ := start(t)
	state := noise(3*record.PartSize, 1)
	staging, others := s.backend.Load().staging, history.MaxStaged-len(state)+1
	staging.TryAcquire("", others)
	stream := &received{ctx: t.Context(), messages: inParts("a", state, 0)}
	if err := s.SaveParts(stream); !errors.Is(err, hawser.ErrOverloaded) || stream.read != 1 {
		t.Errorf("%v after %d messages", err, stream.read)
	}
	staging.Release("", 1)
	for _, name := range []string{"a", "b"} { // the second save fits only if the first save has released its staging capacity
		if _, err := saveParts(t, s, inParts(name, state, 0)); err != nil {
			t.Error(err)
		}
	}
}

// slowly is a stream that takes maxReservationTime for each message after the first.
type slowly struct{ *received }

func (s slowly) Recv() (*hawserv1.SavePartsRequest, error) {
	if s.read > 0 {
		time.Sleep(maxReservationTime)
	}
	return s.received.Recv()
}

// Claim: a slow save does not block others for long, still succeeds, and releases its capacity
// exactly once.
func TestSaveParts_SlowSaveReleasesCapacity(t *testing.T) {
	// Empty the pools of compressors, which takes two garbage collections. Pooled compressors
	// contain channels that only this synctest bubble may use.
	defer runtime.GC()
	defer runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		s, _ := start(t)
		state := noise(3*record.PartSize, 1)
		staging := s.backend.Load().staging
		staging.TryAcquire("", history.MaxStaged-len(state))
		slow := make(chan error)
		go func() { slow <- s.SaveParts(slowly{&received{ctx: t.Context(), messages: inParts("slow", state, 0)}}) }()
		time.Sleep(maxReservationTime - time.Second)
		if _, err := saveParts(t, s, inParts("a", state, 0)); !errors.Is(err, hawser.ErrOverloaded) {
			t.Errorf("at first: %v", err)
		}
		time.Sleep(2 * time.Second)
		if _, err := saveParts(t, s, inParts("a", state, 0)); err != nil {
			t.Errorf("later: %v", err)
		}
		if err := <-slow; err != nil || staging.TryAcquire("", len(state)+1) {
			t.Errorf("the slow one: %v, or there is too much room", err)
		}
	})
}
