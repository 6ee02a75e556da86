// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package zframe compresses data into a single plain zstd frame, and decompresses only such frames.
//
// A plain frame declares its size, uses no dictionary, needs a window of at most [MaxWindow], and
// has no bytes before or after it. The zstd library also accepts multiple frames, skippable frames,
// larger windows and undeclared sizes. [Walker] and [Check] reject these from the headers alone, so
// that streaming and one-shot decoders accept the same input.
//
// [Pack], [Unpack] and [UnpackTo] start no goroutines, keep no state except pools, and are safe for
// concurrent use. Errors carry no context; callers add it.
package zframe

import (
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// Effort is a compression level.
type Effort uint8

const (
	// Fast favors speed over size. It suits whole states.
	Fast Effort = iota
	// Thorough compresses more slowly and better. It suits the few bytes that a delta inserts.
	Thorough
)

var levels = [...]zstd.EncoderLevel{Fast: zstd.SpeedFastest, Thorough: zstd.SpeedBetterCompression}

// smallWindow is the max input of the encoders in small. An encoder reserves memory for its whole
// window, whatever the size of its input.
const smallWindow = 256 << 10

// Encoders and decoders are pooled, because they are expensive to create and not safe for
// concurrent use.
var (
	// single holds the encoders for single-segment zstd frames. Such a frame has the shortest
	// header, but needs a window as large as its content.
	single = encoders(zstd.WithSingleSegment(true))
	multi  = encoders(zstd.WithSingleSegment(false))
	small  = encoders(zstd.WithSingleSegment(true), zstd.WithWindowSize(smallWindow), zstd.WithLowerEncoderMem(true))

	decoders = sync.Pool{New: func() any { return newDecoder(zstd.WithDecodeAllCapLimit(true)) }}
	readers  = sync.Pool{New: func() any { return newDecoder() }}
)

// encoders returns a pool for each effort.
func encoders(opts ...zstd.EOption) []sync.Pool {
	pools := make([]sync.Pool, len(levels))
	for e, level := range levels {
		common := []zstd.EOption{zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(level), zstd.WithEncoderCRC(false)}
		pools[e].New = func() any { return must(zstd.NewWriter(nil, slices.Concat(common, opts)...)) }
	}
	return pools
}

func newDecoder(opts ...zstd.DOption) *zstd.Decoder {
	return must(zstd.NewReader(nil, append(opts, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxMemory(1<<30), zstd.WithDecoderMaxWindow(MaxWindow))...))
}

// must panics on err, which only invalid options can cause.
func must[T any](v T, err error) T {
	if err != nil {
		panic("frame: " + err.Error())
	}
	return v
}

// Pack compresses src into one frame and appends it to dst.
func Pack(dst, src []byte, e Effort) []byte {
	pool := &multi[e]
	switch {
	case len(src) <= smallWindow:
		pool = &small[e]
	case len(src) <= MaxWindow:
		pool = &single[e]
	}
	w := pool.Get().(*zstd.Encoder)
	defer pool.Put(w)
	return w.EncodeAll(src, dst)
}

// PackTo compresses src into one frame and streams it to w, buffering at most one window. Errors
// come from w.
func PackTo(w io.Writer, src []byte, e Effort) error {
	enc := multi[e].Get().(*zstd.Encoder)
	defer multi[e].Put(enc)
	defer enc.Reset(nil) // drop the pooled encoder's reference to w
	enc.ResetContentSize(w, int64(len(src)))
	if _, err := enc.Write(src); err != nil {
		return err
	}
	return enc.Close()
}

// Unpack decompresses data, which must be one plain frame of exactly len(out) bytes, into out.
func Unpack(out, data []byte) error {
	if err := Check(data, uint64(len(out))); err != nil {
		return err
	}
	d := decoders.Get().(*zstd.Decoder)
	defer decoders.Put(d)
	got, err := d.DecodeAll(data, out[:0:len(out)])
	switch {
	case err != nil:
		return fmt.Errorf("invalid zstd data: %w", err)
	case len(got) != len(out) || len(out) > 0 && &got[0] != &out[0]:
		return fmt.Errorf("decompressed to %d bytes, expected %d", len(got), len(out))
	}
	return nil
}

// UnpackTo decompresses one plain frame of size bytes from r to w, buffering at most the frame's
// window. The returned error wraps any error from w or r.
func UnpackTo(w io.Writer, r io.Reader, size uint64) error {
	d := readers.Get().(*zstd.Decoder)
	defer readers.Put(d)
	defer d.Reset(nil) //nolint:errcheck // this Reset only releases r, so its error does not matter
	walker, out := NewWalker(size), &exactWriter{w: w, left: size}
	if err := d.Reset(io.TeeReader(r, walker)); err != nil {
		return err
	}
	if _, err := d.WriteTo(out); err != nil {
		return fmt.Errorf("invalid zstd data: %w", err)
	}
	if err := walker.Finish(); err != nil {
		return err
	}
	return out.finish()
}

// exactWriter passes at most left more bytes to w, and rejects writes beyond that.
type exactWriter struct {
	w    io.Writer
	left uint64
}

func (e *exactWriter) Write(p []byte) (int, error) {
	if uint64(len(p)) > e.left {
		return 0, fmt.Errorf("decompressed to %d bytes more than declared", uint64(len(p))-e.left)
	}
	e.left -= uint64(len(p))
	return e.w.Write(p)
}

func (e *exactWriter) finish() error {
	if e.left > 0 {
		return fmt.Errorf("decompressed to %d bytes fewer than declared", e.left)
	}
	return nil
}
