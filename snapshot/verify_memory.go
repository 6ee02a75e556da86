// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"context"

	"github.com/hawserdb/hawser"
)

// ReserveFunc waits until a verification may hold n states of the given size for a version. The
// verification calls release when it has finished one keyframe or delta. After an error, the verification
// does not rebuild the version. It still checks the version's checksums, and reports no fault.
type ReserveFunc func(ctx context.Context, version hawser.VersionRef, n int, size int64) (release func(), err error)

// LimitMemory makes later verifications of a call reserve before they read a keyframe or apply a delta. Nil
// removes the limit. LimitMemory must not be called during a verification.
func (a *Archive) LimitMemory(reserve ReserveFunc) { a.reserve = reserve }

// stepStates is the peak memory for one keyframe or delta, in states: the stored bytes or the base, the
// result, and a discarded state.
const stepStates = 3

// errNoMemory is the result of a rebuild that a [ReserveFunc] has refused.
var errNoMemory = hawser.Errorf(hawser.CodeTooLarge, "archive", "", "the state does not fit into memory")

// limitMemory makes h call the archive's [ReserveFunc] while it verifies the version with the given number.
func (x *verification) limitMemory(h *History, number uint64) {
	if x.archive.reserve == nil {
		return
	}
	h.reserve = func(size int64) (func(), error) {
		release, err := x.archive.reserve(x.ctx, hawser.VersionRef{Agent: h.entry.ID, Number: number}, stepStates, size)
		if err != nil {
			return nil, errNoMemory
		}
		return release, nil
	}
}

// reserveStep reserves the memory for one keyframe or delta whose states have at most size bytes.
func (h *History) reserveStep(size int64) (release func(), err error) {
	if h.reserve == nil {
		return func() {}, nil
	}
	return h.reserve(size)
}
