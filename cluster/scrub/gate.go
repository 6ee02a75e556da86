// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// Large is the min size in bytes of a large state. A node rebuilds only one large state at a
	// time.
	Large = flowcontrol.LargeState
	// window is the number of versions that one Verify call covers. batchContents is the number of
	// large keyframes or deltas that Verify processes before it lets other callers rebuild their
	// versions.
	window        = 64
	batchContents = 8
)

// Gate limits the concurrency and the memory of rebuilds of large versions. Create one per node with
// [NewGate]. It is safe for concurrent use.
type Gate struct {
	// token has capacity 1. Its holder never waits for memory.
	token  chan struct{}
	memory *flowcontrol.Memory

	mu        sync.Mutex // guards oversized
	oversized map[hawser.AgentID]MemoryError
}

// Unlimited is the budget of a node whose memory is unknown.
const Unlimited = math.MaxInt64

// NewGate returns a Gate whose rebuilds may use budget bytes together.
func NewGate(budget int64) *Gate {
	return &Gate{token: make(chan struct{}, 1), memory: flowcontrol.NewMemory(budget), oversized: map[hawser.AgentID]MemoryError{}}
}

// Memory returns the gate's budget, for other holders of large states.
func (g *Gate) Memory() *flowcontrol.Memory { return g.memory }

// enter waits for exclusive access to the gate, or until ctx is done. The caller must call leave to
// release the gate.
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
// states is large, Verify waits for exclusive access to the gate. It never holds the gate while it
// calls yield. waited is the time spent waiting. If ctx is done first, the error is ctx's cause.
//
// If a version has intact contents, but does not fit into the budget, the Err of its verdict is a
// [*MemoryError]. The caller must treat that version as neither good nor bad.
func (g *Gate) Verify(
	ctx context.Context, v GateView, id hawser.AgentID, from, to uint64, yield func(history.Verdict) bool,
) (next uint64, waited time.Duration, err error) {
	numbers, next, err := numbers(v, id, from, to)
	if err != nil || len(numbers) == 0 {
		return 0, 0, err
	}
	sizes := newStateSizes(v, id)
	largest, err := sizes.largest(numbers...)
	if err != nil {
		return 0, 0, err
	}
	if largest <= Large {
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
	if !g.fits(rebuildStates, largest) { // some of the versions may still fit
		all = slices.Collect(slices.Chunk(numbers, 1))
	}
	streamed := &streamCheck{view: v, intact: map[table.Place]bool{}}
	for _, some := range all {
		verdicts, wait, err := g.verifyBatch(ctx, sizes, streamed, some)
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

// verifyBatch verifies versions that fit into the budget, or a single version that does not.
func (g *Gate) verifyBatch(
	ctx context.Context, sizes *stateSizes, streamed *streamCheck, numbers []uint64,
) (verdicts []history.Verdict, waited time.Duration, err error) {
	largest, err := sizes.largest(numbers...)
	if err != nil {
		return nil, 0, err
	}
	if g.fits(rebuildStates, largest) {
		return g.verifyExclusive(ctx, sizes.view, sizes.agent, numbers, largest)
	}
	found, isComplete, err := streamed.verify(ctx, sizes.agent, numbers[0])
	if err != nil {
		return nil, 0, err
	}
	if !isComplete {
		found.Err = g.checkFits(hawser.VersionRef{Agent: sizes.agent, Number: numbers[0]}, rebuildStates, largest)
	}
	return []history.Verdict{found}, 0, nil
}

// verifyExclusive verifies versions while holding exclusive access. Their states have at most size bytes.
func (g *Gate) verifyExclusive(
	ctx context.Context, v GateView, id hawser.AgentID, numbers []uint64, size int64,
) (verdicts []history.Verdict, waited time.Duration, err error) {
	start := time.Now()
	release, err := g.ReserveStates(ctx, hawser.VersionRef{Agent: id, Number: numbers[0]}, rebuildStates, size)
	if err != nil {
		return nil, time.Since(start), err
	}
	defer release()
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
// exclusive access. It returns f's error, or ctx's cause if ctx is done first. f must call
// [Gate.TryReserve] for its memory.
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

// GateView is the part of an *fsm.View that a [Gate] reads.
type GateView interface {
	Agent(id hawser.AgentID) (hawser.Agent, error)
	Versions(id hawser.AgentID, before uint64, limit int) ([]hawser.Version, error)
	Path(id hawser.AgentID, number uint64) (hawser.Version, history.Path, error)
	ContentAt(segment uint64, position uint32) (c record.Content, stamp uint64, err error)
	Load(c record.Content) (record.Content, error)
	Part(upload [16]byte, index uint32) ([]byte, error)
	Verify(id hawser.AgentID, from, to uint64, yield func(history.Verdict) bool) (next uint64, err error)
}

// numbers returns the first batch of live version numbers in the range from..to. If to is 0, the
// range ends at the agent's head. It also returns the version number to continue from, or 0 at the
// end of the range. It skips long ranges of removed versions in exponentially growing steps.
func numbers(v GateView, id hawser.AgentID, from, to uint64) (live []uint64, next uint64, err error) {
	if from == to && to != 0 { // handle a single version directly, because listing versions would cost more than verifying that one
		if _, _, err := v.Path(id, to); err == nil {
			return []uint64{to}, 0, nil
		}
	}
	a, err := v.Agent(id)
	if err != nil {
		return nil, 0, err
	}
	last := a.Head
	if to != 0 {
		last = min(last, to)
	}
	from = max(from, 1)
	for step := uint64(window); from <= last; {
		upper := min(last, from+step-1)
		versions, err := v.Versions(id, upper+1, window)
		if err != nil {
			return nil, 0, err
		}
		versions = slices.DeleteFunc(versions, func(version hawser.Version) bool { return version.Number < from })
		switch {
		case len(versions) == 0:
			from, step = upper+1, 2*step
			continue
		case step > window: // the query returned the last versions of a long range, so shrink the range to find the first ones
			step /= 2
			continue
		}
		for _, version := range slices.Backward(versions) {
			if version.State == hawser.VersionLive {
				live = append(live, version.Number)
			}
		}
		if from = upper + 1; len(live) > 0 {
			break
		}
	}
	if from <= last {
		next = from
	}
	return live, next, nil
}

// splitBatches splits a list of version numbers into batches that each need at most batchContents
// keyframes or deltas. Consecutive versions that share their stored data, such as rollbacks, count
// only once.
func splitBatches(v GateView, id hawser.AgentID, numbers []uint64) (all [][]uint64, err error) {
	var last table.Place
	begin, contents := 0, 0
	for i, number := range numbers {
		_, path, err := v.Path(id, number)
		if err != nil {
			return nil, err
		}
		at := path.Places[len(path.Places)-1]
		if at == last {
			continue
		}
		if contents == batchContents {
			all = append(all, numbers[begin:i])
			begin, contents = i, 0
		}
		contents++
		last = at
	}
	return append(all, numbers[begin:]), nil
}
