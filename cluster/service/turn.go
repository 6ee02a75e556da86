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
	// can hold. The client sees no progress while the leader drains them.
	bufferedParts = 200
)

// uploadScheduler admits the parts of all saves to the log one at a time, with a pause after each,
// while short commands are being committed. A short command then waits behind at most one part, and
// finds the CPU and disk idle half of the time.
type uploadScheduler struct {
	// free holds the end time of the last pause while no part is being staged. Its capacity is 1.
	free chan time.Time
}

func newUploadScheduler() *uploadScheduler {
	t := &uploadScheduler{free: make(chan time.Time, 1)}
	t.free <- time.Time{}
	return t
}

// take waits until a part may be staged, but not beyond latest or the end of ctx. The caller must
// call staged when the part is done.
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
		_ = async.Sleep(ctx, time.Until(rested)) // ends early at latest
	}
	began := time.Now()
	return func() { t.free <- time.Now().Add(p.Rest(time.Since(began))) }
}

// gapFor returns the maximum delay between two parts of a save of size bytes, chosen so that the
// caller does not time out. The delays total at most half of the time until the deadline.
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
