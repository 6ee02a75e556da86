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

// ReadBase makes a save first read the preceding version, unless the client has it cached, so that
// only a delta is sent and stored. For a small state it reads only the version number, which makes
// the save safe to retry. Use it in a client that has not restored the agent, such as a command
// that saves one state and exits.
func ReadBase() SaveOption {
	return saveOption(func(o *saveOptions) { o.readBase = true })
}

// base returns the number of the version that a write follows, and whether that number is known
// before the write.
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

// fetchBase implements [ReadBase]: it caches the version that a save follows. If that fails, the
// save sends the full state. For a small state, it only reads the highest version number, unless
// that is known. The caller holds the handle's lock.
func (a *Agent) fetchBase(ctx context.Context, o *saveOptions, size int) {
	number, known := a.base(&o.writeOptions)
	if !o.readBase || known && (size < minDeltaSize || number <= a.Copied()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, baseTimeout)
	defer cancel()
	if size < minDeltaSize {
		if o.id == nil {
			_ = a.refreshSeen(ctx) // without the highest number, a retry is not detected in a long history
		}
		return
	}
	read := readOptions{version: number, stale: known, noMessages: true, isForCache: true}
	cp, generation, err := a.restore(ctx, read)
	if read.stale && errors.Is(err, hawser.ErrNotFound) { // the node has not applied that version yet
		read.stale = false
		_, _, err = a.restore(ctx, read)
	}
	if err == nil && !known {
		a.recordSeen(cp.Version.Number, generation)
	}
}
