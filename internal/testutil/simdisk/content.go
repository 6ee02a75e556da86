// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
)

const (
	pageBytes   = 4096
	sectorBytes = 512
)

type page [pageBytes]byte

// content holds the bytes of a file. Missing pages and bytes beyond the size are zero.
type content struct {
	size, storedSize int64
	// stored holds the durable pages. They are immutable, so clones of a disk share them.
	stored map[int64]*page
	// cached holds the pages written since the last sync. Reads see them.
	cached map[int64]*cachedPage
}

type cachedPage struct {
	page
	// isDirty is cleared by a failed sync, because Linux does not retry such pages.
	isDirty bool
}

func (c *content) clone() content {
	other := content{size: c.size, storedSize: c.storedSize, stored: maps.Clone(c.stored), cached: map[int64]*cachedPage{}}
	for i, p := range c.cached {
		other.cached[i] = new(*p)
	}
	return other
}

func (c *content) storedPage(i int64) *page {
	if p := c.stored[i]; p != nil {
		return p
	}
	return &zeros
}

// zeros is a read-only page of zero bytes.
var zeros page

func (c *content) read(b []byte, at int64) (n int) {
	b = b[:max(0, min(int64(len(b)), c.size-at))]
	for n < len(b) {
		i, offset := (at+int64(n))/pageBytes, (at+int64(n))%pageBytes
		if p := c.cached[i]; p != nil {
			n += copy(b[n:], p.page[offset:])
		} else {
			n += copy(b[n:], c.storedPage(i)[offset:])
		}
	}
	return n
}

// dirty marks page i as dirty and returns it for writing.
func (c *content) dirty(i int64) *page {
	if c.cached[i] == nil {
		c.cached[i] = &cachedPage{page: *c.storedPage(i)}
	}
	c.cached[i].isDirty = true
	return &c.cached[i].page
}

// write overwrites bytes at an offset. It does not extend the file.
func (c *content) write(b []byte, at int64) {
	for len(b) > 0 {
		n := copy(c.dirty(at / pageBytes)[at%pageBytes:], b)
		b, at = b[n:], at+int64(n)
	}
}

func (c *content) resize(size int64) {
	if size < c.size {
		for _, i := range slices.AppendSeq(slices.Collect(maps.Keys(c.stored)), maps.Keys(c.cached)) {
			if end := size - i*pageBytes; end < pageBytes {
				clear(c.dirty(i)[max(0, end):])
			}
		}
	}
	c.size = size
}

func (c *content) sync() {
	for i, p := range c.cached {
		if !p.isDirty {
			continue
		}
		delete(c.cached, i)
		if p.page == zeros {
			delete(c.stored, i)
		} else {
			c.stored[i] = &p.page
		}
	}
	c.storedSize = c.size
}

func (c *content) failSync() {
	for _, p := range c.cached {
		p.isDirty = false
	}
}

func (c *content) uncache() {
	maps.DeleteFunc(c.cached, func(_ int64, p *cachedPage) bool { return !p.isDirty })
}

// cut simulates a power failure. It calls the function keeps to decide whether each unsynced sector
// survives, and whether an unsynced change of the file's size does.
func (c *content) cut(keeps func() bool) {
	size := c.storedSize
	if size != c.size && keeps() {
		size = c.size
	}
	written := c.cached
	c.cached = map[int64]*cachedPage{}
	for _, i := range slices.Sorted(maps.Keys(written)) {
		for at := int64(0); at < pageBytes && written[i].isDirty; at += sectorBytes {
			if keeps() {
				copy(c.dirty(i)[at:at+sectorBytes], written[i].page[at:])
				if end := min(i*pageBytes+at+sectorBytes, c.size); end > size && keeps() {
					size = end // a surviving sector may also extend the file's size
				}
			}
		}
	}
	c.size = max(c.size, c.storedSize)
	c.resize(size)
	c.sync()
}

// flipBit flips one durable bit that a read would see, and reports whether there was one.
func (c *content) flipBit(random *rand.Rand) bool {
	pages := slices.DeleteFunc(slices.Sorted(maps.Keys(c.stored)), func(i int64) bool { return c.cached[i] != nil })
	if len(pages) == 0 {
		return false
	}
	i := pages[random.IntN(len(pages))]
	p := *c.stored[i]
	p[random.IntN(max(1, len(bytes.TrimRight(p[:], "\x00"))))] ^= 1 << random.IntN(8)
	c.stored[i] = &p
	return true
}
