// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxPartGap is the longest delay that the node adds between two parts of a save. It
	// corresponds to 4 MiB/s.
	maxPartGap = 31 * time.Millisecond
	// bufferedParts is twice the number of parts that the buffers between a client and the leader
	// can hold. It bounds the delay per part, because the client sees no progress while the leader
	// drains these buffers.
	bufferedParts = 200
	// partTime is about the time that nodes need to send, store and apply a part.
	partTime = 3 * time.Millisecond
)

// uploadScheduler keeps large saves from delaying small commands. While small commands are being
// committed, it lets the parts of large saves into the log one at a time, and pauses after each
// part. A small command then waits behind at most one part, and the CPU and disk are idle half of
// the time.
//
// Between regions, a part spends most of its time on the network. The scheduler then admits one part
// for each partTime of the round trip, and those parts share one pause.
//
// While parts share slow syncs, they bypass the scheduler, and the proposer's window limits them instead.
type uploadScheduler struct {
	// free is a channel of capacity 1 that serves as a lock. While no part is being staged, it
	// holds the time at which the last pause ends.
	free chan time.Time
}

func newUploadScheduler() *uploadScheduler {
	t := &uploadScheduler{free: make(chan time.Time, 1)}
	t.free <- time.Time{}
	return t
}

// take waits until a part may be staged. It stops waiting at the time latest, or when ctx ends. The
// caller must call staged when the part is done.
func (t *uploadScheduler) take(ctx context.Context, p *flowcontrol.Pacer, distance time.Duration, latest time.Time) (staged func()) {
	if !p.IsBusy() {
		return func() {}
	}
	ctx, cancel := context.WithDeadline(ctx, latest)
	defer cancel()
	select {
	case <-ctx.Done():
		return func() {}
	case rested := <-t.free:
		_ = async.Sleep(ctx, time.Until(rested)) // the deadline may end the sleep early
	}
	began := time.Now()
	if distance > 0 {
		parts := float64(distance) / float64(partTime)
		t.free <- began.Add(partTime + time.Duration(float64(p.Pause(distance))/parts))
		return func() {}
	}
	return func() { t.free <- time.Now().Add(p.Pause(time.Since(began))) }
}

// gapFor returns the maximum delay between two parts of a save of size bytes, chosen so that the
// caller does not time out. The delays total at most half of the time until the deadline.
func gapFor(ctx context.Context, size uint64) time.Duration {
	timeout, ok := wire.IdleTimeoutOf(ctx)
	if !ok {
		timeout = wire.ShortIdleTimeout
	}
	gap := min(maxPartGap, timeout/bufferedParts)
	if deadline, ok := ctx.Deadline(); ok {
		gap = min(gap, time.Until(deadline)/2/time.Duration(size/record.PartSize+1))
	}
	return gap
}
