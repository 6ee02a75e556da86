// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"iter"

	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// Sized is an item with its share of the bytes in the file.
type Sized struct {
	Item  Item
	Bytes int64
}

// WorkSizes returns the work items with their sizes, which add up to [Summary].WorkBytes. The items of a
// frame are compressed together, so each size is an estimate. The sequence ends after its first error.
func (a *Archive) WorkSizes() iter.Seq2[Sized, error] {
	return func(yield func(Sized, error) bool) {
		s := a.scan(frameWork, a.work, a.trailer.summary)
		for s.next < s.end {
			items, err := s.nextFrameSizes()
			if err != nil {
				yield(Sized{}, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
		}
	}
}

// sampleBytes is the min length of the runs of items that nextFrameSizes compresses separately.
const sampleBytes = 8 << 10

// nextFrameSizes divides the next frame's length among its items. It weights short runs of items by their
// compressed size, because a frame can mix text with data that does not compress.
func (s *scanner) nextFrameSizes() ([]Sized, error) {
	var items []Sized
	var packed []byte
	runItem, runOffset := 0, 0
	for isLast := false; !isLast; {
		item, p, err := s.nextItem()
		if err != nil {
			return nil, err
		}
		items = append(items, Sized{item, int64(s.at - p.at())})
		isLast = s.at == len(s.payload)
		if isLast || s.at-runOffset >= sampleBytes {
			packed = zframe.Pack(packed[:0], s.payload[runOffset:s.at], zframe.Fast)
			scale(items[runItem:], int64(len(packed)))
			runItem, runOffset = len(items), s.at
		}
	}
	scale(items, s.next-s.frame)
	return items, nil
}

// scale changes the sizes in proportion, so that their sum is exactly total. The old sum must not be 0.
func scale(items []Sized, total int64) {
	var sum int64
	for _, item := range items {
		sum += item.Bytes
	}
	var before int64
	for i, item := range items {
		after := before + item.Bytes
		items[i].Bytes = total*after/sum - total*before/sum
		before = after
	}
}

// TableBytes returns the size of the agent table and its index in the file.
func (a *Archive) TableBytes() int64 { return a.work - a.trailer.table }
