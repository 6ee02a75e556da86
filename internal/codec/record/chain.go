// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"fmt"
	"math"

	"github.com/hawserdb/hawser/internal/codec/delta"
)

// These limits decide when a chain of deltas needs a new keyframe. On real histories, they make the
// stored data 111 times smaller than full states, compared with 86 times if the deltas could total
// only one keyframe. The state machine enforces the limits and all replicas must agree, so the
// limits are frozen at feature level 1.
const (
	maxDeltas       = 64
	maxDeltasWeight = 4
)

// Chain summarizes a keyframe and the deltas that follow it. Sizes are stored bytes.
type Chain struct {
	Keyframe   int64
	Deltas     int
	DeltaBytes int64
}

// NeedsKeyframe reports whether the next version must be a keyframe instead of a delta of the given
// stored size. This is the case if the chain is full, the delta is larger than half the keyframe,
// or the deltas would total more than four keyframes.
func (c Chain) NeedsKeyframe(delta int64) bool {
	return c.Keyframe <= 0 || c.Deltas >= maxDeltas || delta > c.Keyframe/2 || c.DeltaBytes+delta > maxDeltasWeight*c.Keyframe
}

// MaxChain is the maximum length of a chain, including its keyframe.
const MaxChain = maxDeltas + 1

// Add returns c extended by one delta of the given stored size.
func (c Chain) Add(delta int64) Chain {
	c.Deltas++
	c.DeltaBytes += delta
	return c
}

// Materialise rebuilds a state from its chain: a keyframe followed by deltas, oldest first, all
// with their data loaded. No intermediate state may exceed limit bytes. At most two states are in
// memory at a time. The result may alias the keyframe's Data. Errors match hawser.ErrCorrupt or
// hawser.ErrTooLarge, or hawser.ErrInternal if parts are not loaded.
func Materialise(chain []Content, limit int64) ([]byte, error) {
	if len(chain) == 0 || len(chain) > MaxChain || chain[0].Kind != Keyframe {
		return nil, corrupt("a chain of %d contents does not start with a keyframe or is too long", len(chain))
	}
	state, err := chain[0].Decode(limit)
	if err != nil {
		return nil, err
	}
	// A raw keyframe's state aliases its Data, which must not be overwritten.
	rebuilder := delta.NewRebuilder(state, chain[0].Encoding != Raw)
	for i, c := range chain[1:] {
		ops, err := c.deltaBytes()
		if err == nil {
			err = rebuilder.Apply(ops, limit)
		}
		if err != nil {
			return nil, fmt.Errorf("delta %d of %d: %w", i+1, len(chain)-1, err)
		}
	}
	return rebuilder.State(), nil
}

// Apply applies the delta c to base and returns the new state, reusing spare if it is large enough.
// It returns the same errors as [Materialise].
func (c Content) Apply(spare, base []byte, limit int64) ([]byte, error) {
	ops, err := c.deltaBytes()
	if err != nil {
		return nil, err
	}
	return delta.ApplyInto(spare, base, ops, limit)
}

// ApplyOver is like Apply, but may overwrite base. It also returns a buffer to pass as spare to the
// next call. See [delta.ApplyOver].
func (c Content) ApplyOver(spare, base []byte, limit int64) (state, unused []byte, err error) {
	ops, err := c.deltaBytes()
	if err != nil {
		return nil, nil, err
	}
	return delta.ApplyOver(spare, base, ops, limit)
}

// deltaBytes returns the decoded delta, or an error if c is no delta.
func (c Content) deltaBytes() ([]byte, error) {
	if c.Kind != Delta {
		return nil, corrupt("unexpected %s within a chain", c.Kind)
	}
	// The callers' limits apply to states only. A delta may be slightly longer than its target.
	return c.Decode(math.MaxInt64)
}
