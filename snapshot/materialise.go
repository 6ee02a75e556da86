// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// cachedState holds the most recently rebuilt state, because the next content to be read is usually
// a delta against that state.
type cachedState struct {
	segment  uint64 // 0 if nothing is cached
	position uint32
	state    []byte
}

// Materialise rebuilds version v and verifies its size and SHA-256. The caller must not modify the
// result, because the next call may use it as a base. Errors match hawser.ErrCorrupt or
// hawser.ErrTooLarge, or come from the underlying reader.
func (h *History) Materialise(v *Version) ([]byte, error) {
	state, err := h.rebuild(v.Segment, v.Position)
	if err != nil {
		return nil, err
	}
	if int64(len(state)) != v.Size {
		return nil, corruptItem("version %d has %d bytes, expected %d", v.Number, len(state), v.Size)
	}
	if got := hawser.Hash(sha256.Sum256(state)); got != v.SHA256 {
		return nil, corruptItem("version %d has SHA-256 %s, expected %s", v.Number, got, v.SHA256)
	}
	return state, nil
}

// rebuild returns the state that results from the keyframe or delta at the given segment and
// position.
func (h *History) rebuild(segment uint64, position uint32) ([]byte, error) {
	path, err := h.path(segment, position)
	if err != nil {
		return nil, err
	}
	at := cachedState{}
	for i, s := range slices.Backward(path) {
		if h.state.segment == s.segment && h.state.position == s.position {
			at, path = h.state, path[i+1:]
			break
		}
	}
	h.state = cachedState{} // drop the cached state, so that its memory can be freed if the rebuild does not start from it
	for _, s := range path {
		state, err := h.apply(at, s)
		if err != nil {
			return nil, fmt.Errorf("content %d of segment %d: %w", s.position, s.segment, err)
		}
		at = cachedState{s.segment, s.position, state}
	}
	h.state = at
	return at.state, nil
}

// apply loads the keyframe or delta that s locates, and returns the resulting state. A delta is
// applied to the state in at.
func (h *History) apply(at cachedState, s chainLink) ([]byte, error) {
	c, loaded, err := h.load(s)
	if err != nil {
		return nil, err
	}
	defer loaded()
	if c.Kind == record.Keyframe {
		if at.segment != 0 {
			return nil, corruptItem("unexpected keyframe within a chain")
		}
		return c.Decode(hawser.MaxStateSize)
	}
	if at.segment == 0 {
		return nil, corruptItem("a chain does not start with a keyframe")
	}
	ops, err := c.Decode(math.MaxInt64)
	if err != nil {
		return nil, err
	}
	info, err := delta.Inspect(ops)
	if err != nil {
		return nil, err
	}
	applied, err := h.reserveStep(min(max(info.BaseSize, info.Size), hawser.MaxStateSize))
	if err != nil {
		return nil, err
	}
	defer applied()
	return delta.Apply(at.state, ops, hawser.MaxStateSize)
}

// maxStateParts is the number of parts that a state of the maximum size can need.
const maxStateParts = (hawser.MaxStateSize+hawser.MaxStateSize/256)/record.PartSize + 1

// load reads the content that the chain link s refers to, and joins its parts. It reserves the memory for
// a keyframe, and the caller must call release when it has decoded the content.
func (h *History) load(s chainLink) (_ record.Content, release func(), err error) {
	scan, err := h.open(s)
	if err != nil {
		return record.Content{}, nil, err
	}
	item, _, err := scan.nextItem()
	if err != nil {
		return record.Content{}, nil, err
	}
	c, ok := item.(*Content)
	if !ok || c.Segment != s.segment || c.Position != s.position {
		return record.Content{}, nil, corruptItem("the content is no longer at its indexed position")
	}
	if c.Parts > maxStateParts {
		return record.Content{}, nil, corruptItem("the content has %d parts, the limit is %d", c.Parts, maxStateParts)
	}
	release = func() {}
	if c.Kind == record.Keyframe {
		if release, err = h.reserveStep(int64(min(c.Size, hawser.MaxStateSize))); err != nil {
			return record.Content{}, nil, err
		}
	}
	if err := joinParts(scan, c); err != nil {
		release()
		return record.Content{}, nil, err
	}
	return c.Content, release, nil
}

// joinParts appends the parts of c, which are the next items of scan, to its data.
func joinParts(scan *scanner, c *Content) error {
	for i := range c.Parts {
		item, _, err := scan.nextItem()
		if err != nil && !errors.Is(err, errEnd) {
			return fmt.Errorf("part %d of %d: %w", i, c.Parts, err)
		}
		part, ok := item.(*Part)
		if !ok || part.Index != i {
			return corruptItem("part %d of %d is missing", i, c.Parts)
		}
		c.Data = append(c.Data, part.Data...)
	}
	return nil
}

// open returns a scanner positioned at the content that the chain link s refers to.
func (h *History) open(s chainLink) (*scanner, error) {
	offset := s.pos.frame()
	f, err := h.cache.frame(h.archive, offset, s.end)
	if err != nil {
		return nil, err
	}
	return &scanner{a: h.archive, kind: frameAgent, next: f.next, end: s.end, payload: f.payload, frame: offset, at: s.pos.at()}, nil
}
