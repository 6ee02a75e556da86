// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

const (
	// Large is the size in bytes from which a state must be rebuilt exclusively.
	Large = 8 << 20
	// window is the number of versions that one Verify call covers. turn is the number of large
	// contents that it rebuilds before it lets other callers in.
	window        = 64
	batchContents = 8
)

// Gate limits concurrent rebuilds of large versions. Create one per node with [NewGate]. It is safe
// for concurrent use.
type Gate struct{ token chan struct{} }

// NewGate returns a Gate.
func NewGate() *Gate { return &Gate{token: make(chan struct{}, 1)} }

// enter waits for the token, or until ctx is done.
func (g *Gate) enter(ctx context.Context) (leave func(), err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	select {
	case g.token <- struct{}{}:
		return func() { <-g.token }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Verify is like View.Verify, but covers fewer versions per call. It returns the first version
// number that it did not cover, or 0 if none remains. If a version or one of its intermediate
// states is large, Verify waits for exclusive access, but never while it runs yield. waited is the
// time spent waiting. If ctx is done first, the error is ctx's cause.
func (g *Gate) Verify(
	ctx context.Context, v GateView, id hawser.AgentID, from, to uint64, yield func(history.Verdict) bool,
) (next uint64, waited time.Duration, err error) {
	numbers, next, err := numbers(v, id, from, to)
	if err != nil || len(numbers) == 0 {
		return 0, 0, err
	}
	large, err := anyLarge(v, id, numbers)
	if err != nil {
		return 0, 0, err
	}
	if !large {
		more := true
		_, err := v.Verify(id, numbers[0], numbers[len(numbers)-1], func(found history.Verdict) bool {
			more = yield(found)
			return more
		})
		return nextIf(more, next), 0, err
	}
	all, err := splitBatches(v, id, numbers)
	if err != nil {
		return 0, 0, err
	}
	for _, some := range all {
		verdicts, wait, err := g.verifyExclusive(ctx, v, id, some)
		waited += wait
		if err != nil {
			return 0, waited, err
		}
		for _, found := range verdicts {
			if !yield(found) {
				return 0, waited, nil
			}
		}
	}
	return next, waited, nil
}

func nextIf(more bool, next uint64) uint64 {
	if more {
		return next
	}
	return 0
}

// verifyExclusive verifies versions while holding exclusive access.
func (g *Gate) verifyExclusive(ctx context.Context, v GateView, id hawser.AgentID, numbers []uint64) (verdicts []history.Verdict, waited time.Duration, err error) {
	start := time.Now()
	leave, err := g.enter(ctx)
	waited = time.Since(start)
	if err != nil {
		return nil, waited, err
	}
	defer leave()
	_, err = v.Verify(id, numbers[0], numbers[len(numbers)-1], func(found history.Verdict) bool {
		verdicts = append(verdicts, found)
		return ctx.Err() == nil
	})
	if err == nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return verdicts, waited, err
}

// Do runs f, which rebuilds a state of size bytes. If the state is large, Do first waits for
// exclusive access. It returns f's error, or ctx's cause if ctx is done first.
func (g *Gate) Do(ctx context.Context, size int64, f func() error) error {
	if size < Large {
		return f()
	}
	leave, err := g.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return f()
}
