// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/jepsen/history"
)

// held is a claim or a lock that a client holds.
type held interface {
	Fence() hawser.Fence
	Done() <-chan struct{}
	Do(ctx context.Context, f func(context.Context) error) error
	Release(ctx context.Context) error
}

const (
	// checkInterval is the interval at which a holder checks that it still holds its claim or lock.
	checkInterval = 20 * time.Millisecond
	// pauseThreshold is the delay of a check beyond which the process counts as paused.
	pauseThreshold = 100 * time.Millisecond
)

// own records that a client holds h, until h is lost or end is called. Call end before releasing h.
func own(ctx context.Context, r *history.Recorder, id int, agent string, h held) (end func()) {
	op := r.Begin(history.Op{Client: id, Kind: history.Own, Agent: agent, Epoch: epochOf(h)})
	if h.Do(ctx, noop) == nil {
		op.Sure = op.Call
	} else {
		op.Paused = true // the process was paused since the grant
	}
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		trackOwnership(ctx, r, h, op, stop)
		op.Outcome = history.OK
		r.End(op)
	}()
	return sync.OnceFunc(func() {
		close(stop)
		<-done
	})
}

// release releases the claim or lock h, even if ctx is done.
func release(ctx context.Context, h held) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTime)
	defer cancel()
	return h.Release(ctx)
}

// trackOwnership keeps op.Sure set to the last time at which the claim or lock h was certainly
// held, until h is lost or stop is closed. A successful check proves ownership at the time that the
// check started.
func trackOwnership(ctx context.Context, r *history.Recorder, h held, op *history.Op, stop <-chan struct{}) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	last := r.Now()
	for over := false; !over; {
		select {
		case <-ticker.C:
		case <-h.Done():
			over = true
		case <-stop:
			over = true
		}
		now := r.Now()
		if now-last > checkInterval+pauseThreshold {
			op.Paused = true
		}
		if last = now; h.Do(ctx, noop) == nil {
			op.Sure = now
		}
	}
}

func noop(context.Context) error { return nil }

// epochOf returns the epoch of the grant, which increases from grant to grant.
func epochOf(h held) uint64 {
	_, n := hawser.SplitToken(h.Fence().Token)
	return n
}
