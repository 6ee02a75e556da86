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
	// leastDelta is the least size of a state, in bytes, for which the version before is read: a
	// shorter one is sent whole.
	leastDelta = 1 << 10
	// baseTime bounds that read.
	baseTime = 2 * time.Second
)

// ReadBase has a save read the version that it follows first, unless the client has a copy of
// it. Then the cluster gets and keeps only what differs. Of a short state it reads only which
// version that is, so that the save can be repeated safely. It is for a client that has not
// restored the agent, such as a command that saves one state and ends.
func ReadBase() SaveOption {
	return saveOption(func(o *saveOptions) { o.readBase = true })
}

// base returns the number of the version that a write follows, and whether that is known
// before the write is made.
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

// copyBase gets a copy of the version that a save follows, where [ReadBase] asks for it.
// Without one the state is sent whole. For a short state it finds out only the newest number, if
// that is not known. The caller has the turn.
func (a *Agent) copyBase(ctx context.Context, o *saveOptions, size int) {
	number, known := a.base(&o.writeOptions)
	if !o.readBase || known && (size < leastDelta || number <= a.Copied()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, baseTime)
	defer cancel()
	if size < leastDelta {
		if o.id == nil {
			_ = a.look(ctx) // without the newest number, repeats are not recognised in a long history
		}
		return
	}
	read := readOptions{version: number, stale: known, noMessages: true, isForCache: true}
	cp, generation, err := a.restore(ctx, read)
	if read.stale && errors.Is(err, hawser.ErrNotFound) { // that node has not heard of it yet
		read.stale = false
		_, _, err = a.restore(ctx, read)
	}
	if err == nil && !known {
		a.saw(cp.Version.Number, generation)
	}
}
