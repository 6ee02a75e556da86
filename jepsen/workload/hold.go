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
	// lookTime is the interval at which a holder checks that it still holds its claim or lock.
	lookTime = 20 * time.Millisecond
	// stoodStill is the delay of a check beyond which the process counts as paused.
	stoodStill = 100 * time.Millisecond
)

// own records that a client holds h, until h is lost or end is called. Call end before releasing h.
func own(ctx context.Context, r *history.Recorder, id int, agent string, h held) (end func()) {
	op := r.Begin(history.Op{Client: id, Kind: history.Own, Agent: agent, Epoch: number(h)})
	if h.Do(ctx, nothing) == nil {
		op.Sure = op.Call
	} else {
		op.Paused = true // the process was paused since the grant
	}
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		look(ctx, r, h, op, stop)
		op.Outcome = history.OK
		r.End(op)
	}()
	return sync.OnceFunc(func() {
		close(stop)
		<-done
	})
}

// release releases h, even if ctx is done.
func release(ctx context.Context, h held) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTime)
	defer cancel()
	return h.Release(ctx)
}

// look keeps op.Sure at the last time when h was certainly held, until h is lost or stop is closed.
// A successful check proves ownership at the time that the check started.
func look(ctx context.Context, r *history.Recorder, h held, op *history.Op, stop <-chan struct{}) {
	ticker := time.NewTicker(lookTime)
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
		if now-last > lookTime+stoodStill {
			op.Paused = true
		}
		if last = now; h.Do(ctx, nothing) == nil {
			op.Sure = now
		}
	}
}

func nothing(context.Context) error { return nil }

// number returns the epoch of the grant, which increases from grant to grant.
func number(h held) uint64 {
	_, n := hawser.SplitToken(h.Fence().Token)
	return n
}
