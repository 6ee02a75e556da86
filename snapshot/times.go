// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"cmp"
	"errors"
)

// ExactTimes returns e with Oldest and Newest to the nanosecond. It reads the frame headers of the agent's
// section, and a few of its frames. With an error, it returns e unchanged.
func (a *Archive) ExactTimes(e Entry) (Entry, error) {
	var frames []span
	for offset, end := e.offset, e.offset+e.length; offset < end; {
		h, _, err := readFrameHeader(a.r, offset, end)
		if err != nil {
			return e, err
		}
		frames = append(frames, span{offset, h.length()})
		offset += h.length()
	}
	// The versions end the section. This binary search for their first frame begins at the last frame.
	exact := e
	low, high := 0, len(frames)
	for i := high - 1; low < high; i = (low + high) / 2 {
		first, last, err := a.versionsAtEnds(frames[i])
		if err != nil {
			return e, err
		}
		if first == nil {
			low = i + 1
			continue
		}
		if i == len(frames)-1 {
			exact.Newest = last.CreatedAt
		}
		exact.Oldest = first.CreatedAt
		high = i
	}
	return exact, nil
}

// versionsAtEnds returns the first and the last version in a frame, or nil if it has none.
func (a *Archive) versionsAtEnds(frame span) (first, last *Version, _ error) {
	s := a.scan(frameAgent, frame.offset, frame.end())
	for {
		item, _, err := s.nextItem()
		if errors.Is(err, errEnd) {
			return first, last, nil
		}
		if err != nil {
			return nil, nil, err
		}
		if v, ok := item.(*Version); ok {
			first = cmp.Or(first, v)
			last = v
		}
	}
}
