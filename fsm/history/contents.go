// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"crypto/sha256"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Contents verifies versions without reading their records. That is faster because a segment's
// contents are adjacent in the store, as are new segments, while the records of many agents are
// spread over all files. A Contents is not safe for concurrent use, and must be closed before its
// view.
type Contents struct {
	it    *engine.Iterator
	limit int64
	key   []byte
	// state is the state rebuilt at the place at, which may be zero. spare is a buffer for the next
	// state.
	at           table.Place
	state, spare []byte
}

// Contents returns a Contents that rebuilds states of at most limit bytes.
func (v *View) Contents(limit int64) (*Contents, error) {
	it, err := v.Snap.Iter([]byte{table.PrefixSegment}, []byte{table.PrefixSegment + 1})
	return &Contents{it: it, limit: limit}, err
}

// Match reports whether applying a segment's contents from its start up to at yields a state with
// hash sha. It also returns the number of bytes read and hashed. It reports false for a segment
// that does not begin with a keyframe or that has multi-part contents; use [View.Verify] to check
// such a version.
func (c *Contents) Match(at table.Place, sha hawser.Hash) (work int64, ok bool) {
	next := table.Place{Segment: at.Segment}
	if c.at.Segment == at.Segment && c.at.Position <= at.Position {
		next.Position = c.at.Position + 1
	}
	c.at = table.Place{}
	for ; next.Position <= at.Position; next.Position++ {
		read, ok := c.step(next)
		if work += int64(read); !ok {
			return work, false
		}
	}
	c.at = at
	return work + int64(len(c.state)), sha256.Sum256(c.state) == sha
}

// step applies the content at a place to the state.
func (c *Contents) step(at table.Place) (read int, ok bool) {
	c.key = contentKey(c.key[:0], at.Segment, at.Position)
	if !c.it.Seek(c.key) || !bytes.Equal(c.it.Key(), c.key) {
		return 0, false
	}
	content, err := parseContent(at, c.it.Value())
	if err != nil || content.Parts != 0 {
		return 0, false
	}
	var state []byte
	switch {
	case at.Position > 0:
		state, err = content.Apply(c.spare, c.state, c.limit)
	case content.Kind == record.Keyframe:
		state, err = content.Decode(c.limit)
		state = append(c.spare[:0], state...) // Decode may return the iterator's memory
	default:
		return 0, false
	}
	c.state, c.spare = state, c.state
	return len(content.Data), err == nil
}

// Close returns the first error of the store.
func (c *Contents) Close() error { return c.it.Close() }
