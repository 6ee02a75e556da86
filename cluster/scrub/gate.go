// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const (
	// Large is the min size in bytes of a large state. A node rebuilds only one large state at a
	// time.
	Large = 8 << 20
	// window is the number of versions that one Verify call covers. batchContents is the number of
	// large keyframes or deltas that Verify processes before it lets other callers rebuild their
	// versions.
	window        = 64
	batchContents = 8
)

// Gate limits concurrent rebuilds of large versions. Create one per node with [NewGate]. It is safe
// for concurrent use.
type Gate struct{ token chan struct{} }

// NewGate returns a Gate.
func NewGate() *Gate { return &Gate{token: make(chan struct{}, 1)} }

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

// GateView is the part of an *fsm.View that a [Gate] reads.
type GateView interface {
	Agent(id hawser.AgentID) (hawser.Agent, error)
	Versions(id hawser.AgentID, before uint64, limit int) ([]hawser.Version, error)
	Path(id hawser.AgentID, number uint64) (hawser.Version, history.Path, error)
	ContentAt(segment uint64, position uint32) (c record.Content, stamp uint64, err error)
	Load(c record.Content) (record.Content, error)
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

// anyLarge reports whether any of the versions is large, or is rebuilt through an intermediate
// state that is large. If no version records the size of such a state, anyLarge reads the size from
// the stored keyframe or delta.
func anyLarge(v GateView, id hawser.AgentID, numbers []uint64) (bool, error) {
	known, unknown := map[table.Place]bool{}, []table.Place{}
	for _, number := range numbers {
		version, path, err := v.Path(id, number)
		if err != nil {
			return false, err
		}
		if version.Size > Large {
			return true, nil
		}
		unknown = append(unknown, path.Places...)
		known[path.Places[len(path.Places)-1]] = true
	}
	for _, at := range unknown {
		if known[at] {
			continue
		}
		known[at] = true
		size, err := sizeAt(v, at)
		// Ignore a missing or corrupt keyframe or delta, because no state can be rebuilt from it.
		if err != nil && !errors.Is(err, hawser.ErrCorrupt) {
			return false, err
		}
		if size > Large {
			return true, nil
		}
	}
	return false, nil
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

// sizeAt returns the size of the state that results from the keyframe or delta stored at the given
// segment and position.
func sizeAt(v GateView, at table.Place) (int64, error) {
	content, _, err := v.ContentAt(at.Segment, at.Position)
	if err != nil || content.Kind == record.Keyframe {
		return int64(content.Size), err
	}
	if content, err = v.Load(content); err != nil {
		return 0, err
	}
	info, err := delta.Inspect(content.Data)
	return info.Size, err
}
