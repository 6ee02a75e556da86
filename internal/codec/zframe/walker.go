// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package zframe

import (
	"errors"
	"fmt"

	"github.com/klauspost/compress/zstd"
)

const (
	// MaxWindow is the maximum decoder window size in bytes.
	MaxWindow = 8 << 20
	// maxHeader is the longest header of a frame: magic, descriptor, window,
	// dictionary, size.
	maxHeader = 4 + 1 + 1 + 4 + 8
	// maxBlock is the maximum decompressed size of a block. minBlock is the minimum encoded size of
	// a block: a header and one byte to repeat.
	maxBlock, minBlock = 128 << 10, 4
)

// MaxUnpacked returns the maximum decompressed size of a frame of n bytes. Callers use it to stop a
// small malicious frame from causing a large allocation.
func MaxUnpacked(n uint64) uint64 { return (n/minBlock + 1) * maxBlock }

// Check verifies that data is one plain frame that declares size bytes. It reads only the headers.
func Check(data []byte, size uint64) error {
	w := NewWalker(size)
	if _, err := w.Write(data); err != nil {
		return err
	}
	return w.Finish()
}

// Walker is the streaming form of [Check]. It buffers only a few bytes and is not safe for
// concurrent use.
type Walker struct {
	size uint64
	err  error // first error; sticky

	head    []byte // partial frame or block header
	opened  bool   // the frame's header was read
	skip    int    // remaining bytes of the block or checksum
	last    bool   // the current block is the frame's last
	trailer int    // bytes of the checksum that follows the last block
}

// NewWalker returns a walker of a frame that must declare size bytes.
func NewWalker(size uint64) *Walker {
	return &Walker{size: size, head: make([]byte, 0, maxHeader)}
}

// Write consumes the next bytes of the frame and does not retain p. After an error, all later calls
// return the same error.
func (w *Walker) Write(p []byte) (int, error) {
	n := len(p)
	for w.err == nil && len(p) > 0 {
		p = p[w.step(p):]
	}
	if w.err != nil {
		return 0, w.err
	}
	return n, nil
}

// Finish returns an error if the frame is invalid or incomplete.
func (w *Walker) Finish() error {
	switch {
	case w.err != nil:
	case !w.last || w.skip > 0 || w.trailer > 0:
		w.err = errors.New("truncated zstd frame")
	}
	return w.err
}

// step consumes a prefix of p, which must not be empty, and returns its length.
func (w *Walker) step(p []byte) int {
	switch {
	case w.skip > 0:
		n := min(w.skip, len(p))
		w.skip -= n
		return n
	case w.last && w.trailer > 0:
		w.skip, w.trailer = w.trailer, 0
		return 0
	case w.last:
		w.err = errors.New("trailing bytes after the zstd frame")
		return 0
	case !w.opened:
		return w.frameHeader(p)
	default:
		return w.blockHeader(p)
	}
}

// frameHeader buffers the frame header, parses it once it is complete, and returns the number of
// bytes consumed.
func (w *Walker) frameHeader(p []byte) int {
	had := len(w.head)
	n := min(maxHeader-had, len(p))
	w.head = append(w.head, p[:n]...)
	if len(w.head) < headerLen(w.head) {
		return n
	}
	length := headerLen(w.head)
	w.head = w.head[:length]
	w.err = w.open()
	w.head = w.head[:0]
	return length - had
}

// headerLen returns the length of the header that starts with b, or maxHeader if b is too short to
// determine it.
func headerLen(b []byte) int {
	if len(b) < 5 {
		return maxHeader
	}
	descriptor := b[4]
	n := 5 + [4]int{0, 2, 4, 8}[descriptor>>6] + [4]int{0, 1, 2, 4}[descriptor&3]
	if single := descriptor&(1<<5) != 0; !single || descriptor>>6 == 0 {
		n++ // one more byte holds the window size, or else a one-byte content size
	}
	return n
}

func (w *Walker) open() error {
	var h zstd.Header
	if err := h.Decode(w.head); err != nil {
		return fmt.Errorf("invalid zstd header: %w", err)
	}
	window := h.WindowSize
	if h.SingleSegment {
		window = h.FrameContentSize
	}
	switch {
	case h.Skippable, h.DictionaryID != 0, !h.HasFCS, h.FrameContentSize != w.size:
		return fmt.Errorf("the zstd header does not declare %d bytes in one plain frame", w.size)
	case window > MaxWindow:
		return fmt.Errorf("the zstd window has %d bytes, the limit is %d", window, MaxWindow)
	}
	w.opened = true
	if h.HasCheckSum {
		w.trailer = 4
	}
	return nil
}

func (w *Walker) blockHeader(p []byte) int {
	n := min(3-len(w.head), len(p))
	w.head = append(w.head, p[:n]...)
	if len(w.head) < 3 {
		return n
	}
	head := uint32(w.head[0]) | uint32(w.head[1])<<8 | uint32(w.head[2])<<16
	w.head = w.head[:0]
	w.last = head&1 != 0
	w.skip = int(head >> 3)
	if head>>1&3 == 1 { // an RLE block has one byte, whatever its length
		w.skip = 1
	}
	return n
}
