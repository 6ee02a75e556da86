// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"iter"

	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const (
	// minRange is the min number of adjacent contents for a range read. Lookups are cheaper for fewer,
	// because an iterator cannot use Bloom filters and reads a block in every level of the engine.
	minRange = 3
	// maxRangeBytes is the size after which a range read ends.
	maxRangeBytes = 256 << 10
)

// ReadContents yields the keyframes and deltas at places, which must come from a [Path] of this view.
// It verifies inline data, and does not load parts. The caller may retain the contents. The sequence
// ends after an error, which matches hawser.ErrCorrupt for a missing or damaged content.
//
// ReadContents reads ahead by at most 256 KiB and one content. No iterator is open while it yields, so
// a slow caller does not pin the engine's memtables.
func (v *View) ReadContents(places []table.Place) iter.Seq2[record.Content, error] {
	return func(yield func(record.Content, error) bool) {
		var ahead [][]byte
		for i, at := range places {
			var content record.Content
			var err error
			if len(ahead) == 0 {
				ahead, err = v.readRange(places[i:])
			}
			switch {
			case err != nil:
			case len(ahead) == 0:
				content, err = v.content(at)
			default:
				content, err = parseContent(at, ahead[0])
				ahead = ahead[1:]
			}
			if !yield(content, err) || err != nil {
				return
			}
		}
	}
}

// readRange returns copies of the stored values for a prefix of places. The prefix ends with its segment,
// before a missing value, or after maxRangeBytes. It is empty if the segment has fewer than minRange places.
func (v *View) readRange(places []table.Place) ([][]byte, error) {
	first, n := places[0], 1
	for n < len(places) && places[n].Segment == first.Segment {
		n++
	}
	if n < minRange {
		return nil, nil
	}
	it, err := v.Snap.Iter(contentKey(nil, first.Segment, first.Position), append(contentKey(nil, first.Segment, places[n-1].Position), 0))
	if err != nil {
		return nil, err
	}
	values, size := make([][]byte, 0, n), 0
	var key [table.ContentKeyLen]byte
	for _, at := range places[:n] {
		if size >= maxRangeBytes || !it.Next() || !bytes.Equal(it.Key(), contentKey(key[:0], at.Segment, at.Position)) {
			break
		}
		value := bytes.Clone(it.Value())
		values, size = append(values, value), size+len(value)
	}
	return values, it.Close()
}
