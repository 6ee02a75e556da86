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
	// maxPartGap is the most time between two parts of a save that the node causes: 4 MiB/s.
	maxPartGap = 31 * time.Millisecond
	// bufferedParts is twice what buffers hold between a client and the leader. The client sees no
	// movement while the leader takes these.
	bufferedParts = 200
)

// uploadScheduler lets the parts of all saves into the log one at a time while short commands are being
// committed, with a rest after each part. A short command then finds at most one part before it,
// and finds processors and disk idle for half of the time.
type uploadScheduler struct {
	// free holds the end of the last rest, while nobody has the turn. Capacity 1.
	free chan time.Time
}

func newUploadScheduler() *uploadScheduler {
	t := &uploadScheduler{free: make(chan time.Time, 1)}
	t.free <- time.Time{}
	return t
}

// take waits for the turn of a part. At latest, or when ctx ends, the part goes without it.
// The caller calls staged when the part is through.
func (t *uploadScheduler) take(ctx context.Context, p *flowcontrol.Pacer, latest time.Time) (staged func()) {
	if !p.IsBusy() {
		return func() {}
	}
	ctx, cancel := context.WithDeadline(ctx, latest)
	defer cancel()
	select {
	case <-ctx.Done():
		return func() {}
	case rested := <-t.free:
		_ = async.Sleep(ctx, time.Until(rested)) // cut short at latest
	}
	began := time.Now()
	return func() { t.free <- time.Now().Add(p.Rest(time.Since(began))) }
}

// gapFor returns how long a save of size bytes may wait between two parts, so that its caller does
// not give up. Waiting takes at most half of the time until a deadline.
func gapFor(ctx context.Context, size uint64) time.Duration {
	timeout, ok := wire.PatienceOf(ctx)
	if !ok {
		timeout = wire.Hurried
	}
	gap := min(maxPartGap, timeout/bufferedParts)
	if deadline, ok := ctx.Deadline(); ok {
		gap = min(gap, time.Until(deadline)/2/time.Duration(size/record.PartSize+1))
	}
	return gap
}
