// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// checkBolt validates a bbolt file before bbolt opens it. Without the check, bbolt would turn an
// empty file into a new database, fall back to an older transaction if a bit of the newest meta
// page is flipped, and fault on a truncated file.
//
// Both meta pages must be valid and belong to consecutive transactions. A crash cannot tear a meta
// page, because its 64 bytes lie in one sector. The tree of the newer meta page must be intact; see
// [boltTree].
func checkBolt(files disk.FS, path string) error {
	f, err := disk.Open(files, path)
	if err != nil {
		return damaged(path, "%w", err)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	m0, err := readBoltMeta(f, 0, 0)
	if err != nil {
		return damaged(path, "meta page 0: %w", err)
	}
	m1, err := readBoltMeta(f, int64(m0.pageSize), 1)
	if err != nil {
		return damaged(path, "meta page 1: %w", err)
	}
	newer, older := m0, m1
	if newer.txid < older.txid {
		newer, older = older, newer
	}
	if newer.txid != older.txid+1 || newer.pageSize != older.pageSize {
		return damaged(path, "the meta pages are from inconsistent transactions %d and %d", older.txid, newer.txid)
	}
	if want := int64(newer.pages) * int64(newer.pageSize); info.Size() < want {
		return damaged(path, "file has %d bytes, want at least %d", info.Size(), want)
	}
	t := boltTree{file: f, meta: newer, seen: map[uint64]bool{}}
	if err := t.check(newer.root, 0, boltRange{}); err != nil {
		return damaged(path, "%w", err)
	}
	return nil
}

// boltMeta holds the meta page fields that checkBolt uses. The page layout is:
//
//	page header: id u64, flags u16, count u16, overflow u32
//	magic u32, version u32, page size u32, flags u32, root u64, sequence u64,
//	freelist u64, pages u64, transaction u64, FNV-1a of all since magic u64
type boltMeta struct {
	pageSize          uint32
	root, pages, txid uint64
}

const (
	boltMagic      = 0xED0CDAED
	boltVersion    = 2
	boltHeaderSize = 16
	boltMetaSize   = 64
	boltMetaFlag   = 0x04
)

func readBoltMeta(r io.ReaderAt, offset int64, id uint64) (boltMeta, error) {
	var b [boltHeaderSize + boltMetaSize]byte
	if _, err := r.ReadAt(b[:], offset); err != nil {
		return boltMeta{}, fmt.Errorf("read: %w", err)
	}
	return decodeBoltMeta(b[:], id)
}

func decodeBoltMeta(b []byte, id uint64) (boltMeta, error) {
	order := binary.LittleEndian
	if len(b) != boltHeaderSize+boltMetaSize {
		return boltMeta{}, errors.New("truncated")
	}
	if order.Uint64(b) != id || order.Uint16(b[8:])&boltMetaFlag == 0 {
		return boltMeta{}, errors.New("not a meta page")
	}
	b = b[boltHeaderSize:]
	if order.Uint32(b) != boltMagic || order.Uint32(b[4:]) != boltVersion {
		return boltMeta{}, errors.New("not a bbolt file of this version")
	}
	sum := fnv.New64a()
	_, _ = sum.Write(b[:boltMetaSize-8])
	if got, want := sum.Sum64(), order.Uint64(b[boltMetaSize-8:]); got != want {
		return boltMeta{}, fmt.Errorf("checksum is %016x, want %016x", got, want)
	}
	m := boltMeta{
		pageSize: order.Uint32(b[8:]), root: order.Uint64(b[16:]), pages: order.Uint64(b[40:]), txid: order.Uint64(b[48:]),
	}
	if m.pageSize < 512 || m.pageSize > 1<<16 || m.pages > 1<<40 {
		return boltMeta{}, fmt.Errorf("invalid page size %d or page count %d", m.pageSize, m.pages)
	}
	return m, nil
}

// boltTree validates the pages reachable from the root of a bbolt file, and the order of their keys.
// bbolt does the same walk on open to find the free pages. But it does so on its own goroutine, which
// can panic after an invalid page or key, and callers cannot recover from that panic. The layout is:
//
//	page header: id u64, flags u16, count u16, overflow u32
//	branch element: position u32, key size u32, page u64
//	leaf element: flags u32, position u32, key size u32, value size u32
//	bucket, the value of a leaf element with that flag: root u64, sequence u64;
//	root 0 is a bucket whose only page follows in the value
//
// Positions are relative to the start of their element.
type boltTree struct {
	file io.ReaderAt
	meta boltMeta
	seen map[uint64]bool
}

const (
	boltBranchFlag = 0x01
	boltLeafFlag   = 0x02
	boltBucketFlag = 0x01

	boltElementSize = 16
	boltBucketSize  = 16
	// boltMaxDepth is far above the depth of any valid tree, including nested buckets.
	boltMaxDepth = 64
)

// boltRange is the range [from, to) of the keys in a subtree. A nil key sets no bound.
type boltRange struct{ from, to []byte }

// boltChild is a reference to a page.
type boltChild struct {
	id   uint64
	keys boltRange
}

// check validates the subtree rooted at page id. No page may be reached twice.
func (t *boltTree) check(id uint64, depth int, keys boltRange) error {
	if depth > boltMaxDepth {
		return fmt.Errorf("page %d: deeper than %d levels", id, boltMaxDepth)
	}
	b, err := t.page(id)
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	below, err := boltChildren(b, keys)
	if err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	for _, next := range below {
		if err := t.check(next.id, depth+1, next.keys); err != nil {
			return err
		}
	}
	return nil
}

// page reads page id and its overflow pages.
func (t *boltTree) page(id uint64) ([]byte, error) {
	if id < 2 || id >= t.meta.pages {
		return nil, fmt.Errorf("out of range, expected 2 to %d", t.meta.pages-1)
	}
	size := int64(t.meta.pageSize)
	var head [boltHeaderSize]byte
	if _, err := t.file.ReadAt(head[:], int64(id)*size); err != nil {
		return nil, err
	}
	order := binary.LittleEndian
	overflow := uint64(order.Uint32(head[12:]))
	if order.Uint64(head[:]) != id || overflow >= t.meta.pages-id {
		return nil, errors.New("invalid page header")
	}
	for i := range overflow + 1 {
		if t.seen[id+i] {
			return nil, errors.New("referenced twice")
		}
		t.seen[id+i] = true
	}
	b := make([]byte, int64(overflow+1)*size)
	_, err := t.file.ReadAt(b, int64(id)*size)
	return b, err
}

// boltChildren returns the pages that page b refers to. The page's keys must ascend within a range.
func boltChildren(b []byte, keys boltRange) ([]boltChild, error) {
	if len(b) < boltHeaderSize {
		return nil, errors.New("truncated")
	}
	order := binary.LittleEndian
	flags, count := order.Uint16(b[8:]), int(order.Uint16(b[10:]))
	if flags != boltBranchFlag && flags != boltLeafFlag {
		return nil, fmt.Errorf("invalid page type %#x", flags)
	}
	if count*boltElementSize > len(b)-boltHeaderSize || flags == boltBranchFlag && count == 0 {
		return nil, fmt.Errorf("invalid element count %d", count)
	}
	var below []boltChild
	for i := count - 1; i >= 0; i-- { // each key is the upper bound of the preceding element
		at := boltHeaderSize + i*boltElementSize
		key, err := boltKey(b, at, flags)
		if err != nil {
			return nil, err
		}
		isTooHigh := keys.to != nil && bytes.Compare(key, keys.to) >= 0
		if isTooHigh || bytes.Compare(key, keys.from) < 0 {
			return nil, fmt.Errorf("key %d is out of order", i)
		}
		subtree := boltRange{from: key, to: keys.to}
		keys.to = key
		if flags == boltBranchFlag {
			below = append(below, boltChild{id: order.Uint64(b[at+8:]), keys: subtree})
			continue
		}
		value, err := boltBytes(b, at, order.Uint32(b[at+4:]), order.Uint32(b[at+8:]), order.Uint32(b[at+12:]))
		if err != nil {
			return nil, err
		}
		if order.Uint32(b[at:])&boltBucketFlag == 0 {
			continue
		}
		roots, err := boltBucketRoots(value)
		if err != nil {
			return nil, err
		}
		below = append(below, roots...)
	}
	slices.Reverse(below) // read the file forward
	return below, nil
}

// boltKey returns the key of the element at offset at, in a page with the given flags.
func boltKey(b []byte, at int, flags uint16) ([]byte, error) {
	fields := b[at:]
	if flags == boltLeafFlag {
		fields = fields[4:] // skip the element's own flags
	}
	return boltBytes(b, at, binary.LittleEndian.Uint32(fields), 0, binary.LittleEndian.Uint32(fields[4:]))
}

// boltBucketRoots returns the pages that a bucket refers to.
func boltBucketRoots(value []byte) ([]boltChild, error) {
	if len(value) < boltBucketSize {
		return nil, errors.New("truncated bucket")
	}
	if root := binary.LittleEndian.Uint64(value); root != 0 {
		return []boltChild{{id: root}}, nil
	}
	return boltChildren(value[boltBucketSize:], boltRange{})
}

// boltBytes returns size bytes of b from offset at+position+skip, or an error if they are out of
// bounds.
func boltBytes(b []byte, at int, position, skip, size uint32) ([]byte, error) {
	from := uint64(at) + uint64(position) + uint64(skip)
	if from+uint64(size) > uint64(len(b)) {
		return nil, errors.New("element out of bounds")
	}
	return b[from : from+uint64(size)], nil
}
