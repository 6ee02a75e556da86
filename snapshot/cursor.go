// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"encoding/binary"
	"iter"
	"sync"
)

// Location is the position of an item in one archive. A later item has a higher location.
type Location int64

// Range is the part of an archive that begins with the item at From and ends before To. The zero
// Range is empty.
type Range struct{ From, To Location }

func rangeOf(begin, end int64) Range {
	return Range{Location(makeItemPos(begin, 0)), Location(makeItemPos(end, 0))}
}

// Range returns the range of the agent's section.
func (e Entry) Range() Range { return rangeOf(e.offset, e.offset+e.length) }

// ClusterRange returns the range of the tokens, rules, policies and floors.
func (a *Archive) ClusterRange() Range { return rangeOf(a.begin, a.trailer.agents) }

// WorkRange returns the range of the work items.
func (a *Archive) WorkRange() Range { return rangeOf(a.work, a.trailer.summary) }

// Located is an item that a [Cursor] has read, and the range that it occupies. It keeps up to one
// frame of the archive in memory.
type Located struct {
	Item Item
	Range

	frame *loadedFrame
	// raw is the item as the frame contains it, with its length. encoded omits the length.
	raw, encoded []byte
}

// loadedFrame is a frame that has been read, checked and decompressed.
type loadedFrame struct {
	frameInfo
	offset  int64
	payload []byte
}

// cursorCacheBytes is the size of the frames that a Cursor caches.
const cursorCacheBytes = 16 << 20

// Cursor reads ranges of an archive in any order. It caches the frames that it has read last, so that
// a second pass over a short range does not read the file. It is safe for concurrent use if the
// archive is.
type Cursor struct {
	archive *Archive
	frames  fifoCache[*loadedFrame]
}

// NewCursor returns a Cursor for the archive.
func (a *Archive) NewCursor() *Cursor {
	return &Cursor{archive: a, frames: fifoCache[*loadedFrame]{limit: cursorCacheBytes}}
}

// Items returns the items in r. The caller must not modify their bytes. The sequence ends after its
// first error, which matches hawser.ErrCorrupt or comes from the underlying reader.
func (c *Cursor) Items(r Range) iter.Seq2[Located, error] {
	return func(yield func(Located, error) bool) {
		for at := r.From; at < r.To; {
			item, err := c.Item(at)
			if !yield(item, err) || err != nil {
				return
			}
			at = item.To
		}
	}
}

// Item returns the item at a location. See [Cursor.Items] for its errors.
func (c *Cursor) Item(at Location) (Located, error) {
	p := itemPos(at)
	f, err := c.frame(p.frame())
	if err != nil {
		return Located{}, err
	}
	rest := f.payload[min(p.at(), len(f.payload)):]
	n, k := binary.Uvarint(rest)
	if k <= 0 || n == 0 || n > uint64(len(rest)-k) {
		return Located{}, corruptAt(f.offset, "an item extends past the end of its frame")
	}
	size := k + int(n)
	found := Located{Range: Range{at, at + Location(size)}, frame: f, raw: rest[:size:size], encoded: rest[k:size:size]}
	if size == len(rest) {
		found.To = Location(makeItemPos(f.offset+f.length(), 0))
	}
	if found.Item, err = ParseItem(found.encoded); err != nil {
		return Located{}, inFrame(p, err)
	}
	return found, nil
}

// frame returns the frame of items at offset.
func (c *Cursor) frame(offset int64) (*loadedFrame, error) {
	if f, ok := c.frames.get(offset); ok {
		return f, nil
	}
	a := c.archive
	kind, end := frameWork, a.trailer.summary
	switch {
	case offset < a.trailer.agents:
		kind, end = frameCluster, a.trailer.agents
	case offset < a.trailer.table:
		kind, end = frameAgent, a.trailer.table
	}
	h, head, err := readFrameHeader(a.r, offset, end)
	if err != nil {
		return nil, err
	}
	if h.kind != kind {
		return nil, corruptAt(offset, "unexpected %s, expected the %s", h.kind, kind)
	}
	stored := make([]byte, h.stored)
	if err := readAt(a.r, stored, offset+frameHeader); err != nil {
		return nil, err
	}
	f := &loadedFrame{frameInfo: h, offset: offset}
	if f.payload, err = h.open(head, offset, stored); err != nil {
		return nil, err
	}
	c.frames.put(offset, f, len(f.payload))
	return f, nil
}

// Tally counts the items that a caller has read with a [Cursor]. The zero value is ready to use.
type Tally struct{ read tally }

// Add counts an item.
func (t *Tally) Add(item Item) { t.read.addItem(item) }

// Check returns an error that matches hawser.ErrCorrupt unless the counts equal those in the summary of a.
func (t *Tally) Check(a *Archive) error { return a.checkCounts(t.read.Summary) }

// fifoCache maps file offsets to values. If their total size exceeds limit, it evicts the oldest
// values. It is safe for concurrent use.
type fifoCache[T any] struct {
	limit int

	mu     sync.Mutex
	values map[int64]T
	order  []cacheEntry // oldest first
	size   int
}

type cacheEntry struct {
	offset int64
	size   int
}

// cacheOverhead estimates the memory that a cached value needs in addition to its bytes.
const cacheOverhead = 512

func (c *fifoCache[T]) get(offset int64) (T, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, ok := c.values[offset]
	return value, ok
}

func (c *fifoCache[T]) put(offset int64, value T, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.values[offset]; ok {
		return
	}
	if c.values == nil {
		c.values = map[int64]T{}
	}
	size += cacheOverhead
	for c.size += size; c.size > c.limit && len(c.order) > 0; c.order = c.order[1:] {
		delete(c.values, c.order[0].offset)
		c.size -= c.order[0].size
	}
	c.values[offset], c.order = value, append(c.order, cacheEntry{offset, size})
}
