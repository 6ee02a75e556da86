// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"fmt"
	"math"

	"github.com/hawserdb/hawser/internal/codec/delta"
)

// The chain rule. Measured over real histories it stores 111 times less than
// whole states do; 86 times when deltas may outweigh one keyframe only. The state
// machine refuses by it, and each replica must refuse the same: it is frozen at
// feature level 1.
const (
	maxDeltas       = 64
	maxDeltasWeight = 4
)

// Chain sums up a keyframe and the deltas after it, in stored bytes.
type Chain struct {
	Keyframe   int64
	Deltas     int
	DeltaBytes int64
}

// NeedsKeyframe reports whether the version after c must be a keyframe
// because a delta of the given stored bytes would make the chain too long,
// would itself be more than half a keyframe, or would let the deltas outweigh
// four keyframes.
func (c Chain) NeedsKeyframe(delta int64) bool {
	return c.Keyframe <= 0 || c.Deltas >= maxDeltas || delta > c.Keyframe/2 || c.DeltaBytes+delta > maxDeltasWeight*c.Keyframe
}

// MaxChain is the most contents of one chain: a keyframe and its deltas.
const MaxChain = maxDeltas + 1

// Add returns the sum with one more delta of the given stored bytes.
func (c Chain) Add(delta int64) Chain {
	c.Deltas++
	c.DeltaBytes += delta
	return c
}

// Materialise rebuilds a state from its chain: a keyframe, then deltas,
// oldest first, all with their data loaded. No state on the way may be longer
// than limit. Two states are held at a time. The result may alias the
// keyframe's Data. Errors match hawser.ErrCorrupt and hawser.ErrTooLarge, and
// hawser.ErrInternal for parts that are not loaded.
func Materialise(chain []Content, limit int64) ([]byte, error) {
	if len(chain) == 0 || len(chain) > MaxChain || chain[0].Kind != Keyframe {
		return nil, corrupt("a chain of %d does not start with a keyframe or is too long", len(chain))
	}
	state, err := chain[0].Decode(limit)
	if err != nil {
		return nil, err
	}
	// Two buffers take turns. The first state may be the keyframe's own data,
	// which are not ours.
	var spare []byte
	ours := chain[0].Encoding != Raw
	for i, c := range chain[1:] {
		if c.Kind != Delta {
			return nil, corrupt("a %s within a chain", c.Kind)
		}
		next, err := c.applyTo(spare, state, limit)
		if err != nil {
			return nil, fmt.Errorf("delta %d of %d: %w", i+1, len(chain)-1, err)
		}
		if ours {
			spare = state
		}
		state, ours = next, true
	}
	return state, nil
}

// Apply returns the state that c, a delta to base, makes, in the memory of spare if that
// suffices. Errors are those of [Materialise].
func (c Content) Apply(spare, base []byte, limit int64) ([]byte, error) {
	if c.Kind != Delta {
		return nil, corrupt("a %s within a chain", c.Kind)
	}
	return c.applyTo(spare, base, limit)
}

// applyTo returns the state after base, in the memory of spare if it suffices.
func (c Content) applyTo(spare, base []byte, limit int64) ([]byte, error) {
	// The limit is for states: a delta may be a little longer than its target.
	ops, err := c.Decode(math.MaxInt64)
	if err != nil {
		return nil, err
	}
	return delta.ApplyInto(spare, base, ops, limit)
}
