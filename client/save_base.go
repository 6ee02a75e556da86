// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// minDeltaSize is the minimum state size in bytes for which a save reads the base version. A
	// smaller state is sent in full.
	minDeltaSize = 1 << 10
	// baseTimeout is the timeout for reading the base version.
	baseTimeout = 2 * time.Second
)

// ReadBase makes a save first read the preceding version, unless the client has that version
// cached. The save then sends and stores only a delta, even if the cache cannot hold the version. A
// small state is always sent in full. Use ReadBase in a client that has not restored the agent, such
// as a command that saves one state and exits.
func ReadBase() SaveOption {
	return saveOption(func(o *saveOptions) { o.readBase = true })
}

// base returns the version number that a write expects the agent's head to have, and whether that
// number is known before the write is sent.
func (a *Agent) base(o *writeOptions) (number uint64, known bool) {
	switch {
	case o.id != nil && o.id.Expect != nil:
		return *o.id.Expect, true
	case o.id == nil && o.condition == conditionVersion:
		return o.expect, true
	case o.id == nil && o.condition == conditionHandle:
		return a.position().head, true
	}
	return 0, false
}

// fetchBase implements [ReadBase] and [Patched]. It computes the delta of out as soon as it has the
// base, so that the save does not depend on the cache. If the fetch fails, the save sends the full
// state. The caller holds the handle's lock.
func (a *Agent) fetchBase(ctx context.Context, o *saveOptions, out *outgoingState) {
	if base := o.patched.retainBase(a); base != nil {
		a.diff(ctx, out, base)
		a.client.cache.release(base)
	}
	if !o.readBase || len(out.state) < minDeltaSize {
		return
	}
	number, known := a.base(&o.writeOptions)
	if known && (number == out.base.number || a.diffCached(ctx, out, number)) {
		return
	}
	base, err := a.readBase(ctx, number, known)
	if err != nil {
		return
	}
	a.diff(ctx, out, base)
	if !known {
		o.highest = &versionNumber{base.generation, base.number}
	}
}

// diffCached computes the delta of out if the version with the given number is cached. It returns false
// if that version must be read. A newer cached version means that the save is a retry, or will conflict.
func (a *Agent) diffCached(ctx context.Context, out *outgoingState, number uint64) bool {
	base := a.client.cache.acquire(a.id)
	defer a.client.cache.release(base)
	if base == nil || base.number < number {
		return number == 0
	}
	if base.number == number {
		a.diff(ctx, out, base)
	}
	return true
}

// readBase reads the version with the given number if that is known, and otherwise the head.
func (a *Agent) readBase(ctx context.Context, number uint64, known bool) (*cachedState, error) {
	ctx, cancel := context.WithTimeout(ctx, baseTimeout)
	defer cancel()
	read := readOptions{version: number, stale: known, noMessages: true, isForCache: true, sharesState: true}
	cp, at, err := a.restore(ctx, read)
	if read.stale && errors.Is(err, hawser.ErrNotFound) { // the node that served the stale read may not have applied that version yet
		read.stale = false
		cp, at, err = a.restore(ctx, read)
	}
	if err != nil {
		return nil, err
	}
	return &cachedState{versionMeta: at, state: cp.State}, nil
}

// diff computes the delta from base to out.
func (a *Agent) diff(ctx context.Context, out *outgoingState, base *cachedState) {
	defer a.client.awaitCPU(ctx, len(out.state)).Leave()
	out.diff(base)
}
