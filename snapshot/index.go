// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"io"
)

// block is the index entry of a table block.
type block struct {
	first  string // key of the block's first entry
	offset int64  // file offset of the block's frame
	length int64
	// sections is the file offset at which the section of the block's first agent begins.
	sections int64
	agents   uint64
}

// appendBlock appends the index entry of b. sections is the total size of the block's sections.
func appendBlock(dst []byte, b block, sections int64) []byte {
	return appendUvarints(appendString(dst, b.first), uint64(b.length), b.agents, uint64(sections))
}

// readIndex reads the whole index and checks that the blocks and sections exactly cover the ranges
// given in the trailer. The table's length bounds the number of blocks, and maxIndex bounds their
// keys.
func readIndex(r io.ReaderAt, t trailer) ([]block, error) {
	x := indexReader{t: t, next: block{offset: t.table, sections: t.agents}}
	for at, bytes := t.index, 0; at < t.summary; {
		payload, next, err := readFrame(r, frameIndex, at, t.summary)
		if err != nil {
			return nil, err
		}
		if bytes += len(payload); int64(bytes) > maxIndex+t.table {
			return nil, corruptAt(at, "the index has more than %d bytes", maxIndex+t.table)
		}
		if err := x.frame(payload, at); err != nil {
			return nil, err
		}
		at = next
	}
	if x.next.offset != t.index || x.next.sections != t.table {
		return nil, corruptAt(t.index, "the index does not cover the table")
	}
	return x.blocks, nil
}

// indexReader decodes the index one frame at a time.
type indexReader struct {
	t      trailer
	blocks []block
	next   block // the offsets of the next block; next.first holds the previous block's first key
}

func (x *indexReader) frame(payload []byte, at int64) error {
	f := decoder(payload)
	for !f.atEnd() {
		b := x.next
		var sections int64
		f.String(&b.first)
		f.Int63(&b.length)
		f.Uint(&b.agents)
		f.Int63(&sections)
		_, ok := splitKey(b.first)
		f.check(ok, "invalid agent name")
		f.check(b.first > x.next.first, "agent names are not sorted")
		f.check(b.length >= minFrame && b.length <= x.t.index-b.offset, "a block is outside the table")
		f.check(sections <= x.t.table-b.sections && b.agents > 0 && b.agents <= uint64(sections)/minFrame, "a block's sections do not fit before the table")
		if f.Bad() {
			return corruptAt(at, "invalid index: %s", f.failure())
		}
		x.blocks = append(x.blocks, b)
		x.next = block{first: b.first, offset: b.offset + b.length, sections: b.sections + sections}
	}
	return nil
}

// encodeTable encodes a table block: the number of entries, then the entries. Their sections must
// be contiguous.
func encodeTable(entries []Entry) []byte {
	dst := appendUvarints(nil, uint64(len(entries)))
	before, newest := "", int64(0)
	for i := range entries {
		e := &entries[i]
		dst = appendEntry(dst, e, before, newest)
		before = key(e.ID)
		if e.Versions > 0 {
			newest = millis(e.Newest)
		}
	}
	return dst
}

// parseTable decodes block b of the archive's agent table. The parameter sections is the file
// offset at which the data of the block's last agent ends. The parameter first is the offset at
// which the data of the archive's first agent begins. The parameter after is the first key of the
// next block, or "" for the last block.
func parseTable(payload []byte, b block, sections, first int64, after string) ([]Entry, error) {
	f := decoder(payload)
	n := f.Count(6)
	f.check(uint64(n) == b.agents, "the number of agents does not match the index")
	entries := make([]Entry, 0, n)
	before, newest, at, names := "", int64(0), b.sections, 0
	for i := 0; i < n && !f.Bad(); i++ {
		e, k := f.entry(before, newest, at, first)
		names += len(k)
		f.check(names <= maxBlockKeys, "agent names are too long")
		f.check(i > 0 || k == b.first, "the first agent does not match the index")
		f.check(e.length >= minFrame && e.length <= sections-at, "a section is outside the range given in the index")
		entries, before, at = append(entries, e), k, at+e.length
		if e.Versions > 0 {
			newest = millis(e.Newest)
		}
	}
	f.check(f.atEnd(), "trailing bytes after the entries")
	f.check(at == sections, "the end of the sections does not match the index")
	f.check(after == "" || before < after, "the last agent does not sort before the next block")
	if f.Bad() {
		return nil, corruptAt(b.offset, "invalid table: %s", f.failure())
	}
	return entries, nil
}
