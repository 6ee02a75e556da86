// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

const (
	// packedPage is the maximum size of a page of a pageCache, in bytes. packedHead is the size of
	// the header that precedes each key in a page.
	packedPage = 2 << 10
	packedHead = 4
)

// pageCache is a cache of small values, stored in pointer-free pages that the garbage collector does
// not scan. Keys are hashed to pages. A full page evicts the values that were set longest ago. Each
// entry has this layout:
//
//	length of the key, length of the value (2 bytes each), key, value
type pageCache struct {
	// bytes limits the total size of the pages.
	bytes int
	pages [][]byte
}

// find returns the page for key and the byte range of its entry. The range is empty if the key is
// absent.
func (p *pageCache) find(key []byte) (page *[]byte, from, to int) {
	page = &p.pages[xxhash.Sum64(key)%uint64(len(p.pages))]
	for b := *page; from < len(b); from = to {
		end := from + packedHead + int(binary.LittleEndian.Uint16(b[from:]))
		to = end + int(binary.LittleEndian.Uint16(b[from+2:]))
		if string(b[from+packedHead:end]) == string(key) {
			return page, from, to
		}
	}
	return page, from, from
}

// get returns the value of key, or nil if it is absent. The value is valid until the next set.
func (p *pageCache) get(key []byte) []byte {
	if p.pages == nil {
		return nil
	}
	page, from, to := p.find(key)
	if from == to {
		return nil
	}
	return (*page)[from+packedHead+len(key) : to]
}

// set stores value under key, or removes the key if value is nil. An oversized value is not cached.
func (p *pageCache) set(key, value []byte) {
	if p.pages == nil {
		p.pages = make([][]byte, max(p.bytes/packedPage, 1))
	}
	page, from, to := p.find(key)
	b := append((*page)[:from], (*page)[to:]...)
	limit := min(p.bytes, packedPage)
	if size := packedHead + len(key) + len(value); value != nil && size <= limit {
		oldest := 0
		for len(b)-oldest+size > limit {
			oldest += packedHead + int(binary.LittleEndian.Uint16(b[oldest:])) + int(binary.LittleEndian.Uint16(b[oldest+2:]))
		}
		b = append(b[:0], b[oldest:]...)
		if len(b)+size > cap(b) { // grow the page exactly, because append would allocate 25% extra
			b = append(make([]byte, 0, min((len(b)+size+0xff)&^0xff, packedPage)), b...)
		}
		b = binary.LittleEndian.AppendUint16(b, uint16(len(key)))
		b = binary.LittleEndian.AppendUint16(b, uint16(len(value)))
		b = append(append(b, key...), value...)
	}
	*page = b
}

// update updates the value of key only if the key is cached.
func (p *pageCache) update(key, value []byte) {
	if p.get(key) != nil {
		p.set(key, value)
	}
}
