// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
)

const (
	// rebuildStates is the peak memory of one rebuild, in states: a base, its target, and a discarded
	// buffer that the garbage collector has not freed yet.
	rebuildStates = 3
	// ampleBudget holds all rebuilds that can run at once, even with the largest states. From that budget
	// on, a gate does not measure the versions.
	ampleBudget = 8 * hawser.MaxStateSize
	// maxOversized is the max number of agents in [Gate.Oversized].
	maxOversized = 16
)

// MemoryError reports that a node has too little memory to rebuild a version. It implies nothing about
// the version's bytes, and matches hawser.ErrTooLarge.
type MemoryError struct {
	Version hawser.VersionRef
	// Needed is the memory that the rebuild needs, and Budget is the node's memory for rebuilds, in bytes.
	Needed, Budget int64
}

// Error implements error.
func (e *MemoryError) Error() string {
	return fmt.Sprintf("rebuilding version %d of agent %q needs %d MiB of memory, but the node has %d MiB for rebuilds",
		e.Version.Number, e.Version.Agent.String(), (e.Needed+1<<20-1)>>20, e.Budget>>20)
}

// Unwrap returns hawser.ErrTooLarge.
func (*MemoryError) Unwrap() error { return hawser.ErrTooLarge }

// isMemoryError reports whether err is a [MemoryError].
func isMemoryError(err error) bool {
	_, ok := errors.AsType[*MemoryError](err)
	return ok
}

// Reserve waits until the node has the memory to rebuild the given versions of an agent and hold them
// together. The caller must call release when it has dropped the states.
//
// The error is a [*MemoryError] if the node is too small, and ctx's cause if ctx is done first. Reserve
// ignores versions that do not exist or are bad, because their rebuild fails.
func (g *Gate) Reserve(ctx context.Context, v GateView, id hawser.AgentID, numbers ...uint64) (release func(), err error) {
	size, err := g.largestState(v, id, numbers...)
	if err != nil {
		return nil, err
	}
	return g.ReserveStates(ctx, hawser.VersionRef{Agent: id, Number: numbers[0]}, rebuildStates+len(numbers)-1, size)
}

// TryReserve is like [Gate.Reserve] for a request, which rebuilds one version and derives a state of
// derived bytes from it. It does not wait, because the request may hold memory itself. The error matches
// hawser.ErrOverloaded if the memory is in use.
func (g *Gate) TryReserve(v GateView, version hawser.VersionRef, derived int64) (release func(), err error) {
	size, err := g.largestState(v, version.Agent, version.Number)
	if err != nil {
		return nil, err
	}
	size = max(size, derived)
	if size <= Large {
		return func() {}, nil
	}
	if err := g.checkFits(version, rebuildStates, size); err != nil {
		return nil, err
	}
	needed := rebuildStates * size
	if !g.memory.TryAcquire(needed) {
		return nil, hawser.Errorf(hawser.CodeOverloaded, "rebuild", version.String(), "the node's memory for large states is in use")
	}
	return func() { g.memory.Release(needed) }, nil
}

// largestState returns the size of the largest state in the delta chains of the given versions, or 0 if
// the budget is ample.
func (g *Gate) largestState(v GateView, id hawser.AgentID, numbers ...uint64) (size int64, err error) {
	if g.memory.Size() >= ampleBudget {
		return 0, nil
	}
	sizes := newStateSizes(v, id)
	for _, number := range numbers {
		largest, err := sizes.largest(number)
		if code := hawser.CodeOf(err); code == hawser.CodeNotFound || code == hawser.CodeVersionGone || code == hawser.CodeCorrupt {
			continue
		}
		if err != nil {
			return 0, err
		}
		size = max(size, largest)
	}
	return size, nil
}

// ReserveStates is like [Gate.Reserve] for a caller that needs n states of the given size to rebuild version.
//
// Invariant: the reservations for large states never exceed the budget. Small states need none.
func (g *Gate) ReserveStates(ctx context.Context, version hawser.VersionRef, n int, size int64) (release func(), err error) {
	if size <= Large {
		return func() {}, nil
	}
	if err := g.checkFits(version, n, size); err != nil {
		return nil, err
	}
	needed := int64(n) * size
	if err := g.memory.Acquire(ctx, needed); err != nil {
		return nil, err
	}
	return func() { g.memory.Release(needed) }, nil
}

// fits reports whether the budget holds n states of the given size.
func (g *Gate) fits(n int, size int64) bool { return size <= Large || int64(n)*size <= g.memory.Size() }

// checkFits returns a [*MemoryError] unless the budget holds n states of the given size. It records the
// error for [Gate.Oversized].
func (g *Gate) checkFits(version hawser.VersionRef, n int, size int64) error {
	if g.fits(n, size) {
		return nil
	}
	version.Agent = hawser.AgentID{Namespace: strings.Clone(version.Agent.Namespace), Name: strings.Clone(version.Agent.Name)}
	err := MemoryError{Version: version, Needed: int64(n) * size, Budget: g.memory.Size()}
	g.mu.Lock()
	defer g.mu.Unlock()
	if known, ok := g.oversized[version.Agent]; !ok || known.Version.Number <= version.Number {
		g.oversized[version.Agent] = err // the newest version is the last that retention removes
	}
	if len(g.oversized) > maxOversized {
		delete(g.oversized, g.oversizedLocked()[maxOversized].Version.Agent)
	}
	return &err
}

// Oversized returns one version of each agent that the node has recently failed to rebuild for lack of
// memory. It lists at most 16 agents, and the agent that needs the most memory first.
func (g *Gate) Oversized() []MemoryError {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.oversizedLocked()
}

func (g *Gate) oversizedLocked() []MemoryError {
	return slices.SortedFunc(maps.Values(g.oversized), func(a, b MemoryError) int {
		return cmp.Or(cmp.Compare(b.Needed, a.Needed), strings.Compare(a.Version.Agent.String(), b.Version.Agent.String()))
	})
}

// forgetRemoved drops the versions that no longer exist from the result of [Gate.Oversized].
func (g *Gate) forgetRemoved(v GateView) {
	for _, e := range g.Oversized() {
		_, _, err := v.Path(e.Version.Agent, e.Version.Number)
		g.mu.Lock()
		if err != nil && g.oversized[e.Version.Agent] == e {
			delete(g.oversized, e.Version.Agent)
		}
		g.mu.Unlock()
	}
}
