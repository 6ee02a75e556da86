// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"crypto/sha256"
	"hash"
	"io"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// Verifier is the streaming form of [Verify]. Its memory use is limited to the frame's window of at
// most 8 MiB, whatever the size of the keyframe. It is not safe for concurrent use. It decompresses
// on a separate goroutine, so the caller must call Finish or Close.
type Verifier struct {
	content Content
	state   hash.Hash // hash of the decompressed bytes; owned by the goroutine until done
	crc     uint32
	written uint64 // bytes written
	err     error  // first error; sticky

	packed *io.PipeWriter // nil for uncompressed content
	done   chan error     // capacity 1; receives the result of decompression
}

// NewVerifier returns a Verifier for a keyframe. It reads only the Kind, Encoding and Size of c.
// Errors match hawser.ErrCorrupt or hawser.ErrTooLarge.
func NewVerifier(c Content, limit int64) (*Verifier, error) {
	if c.Kind != Keyframe {
		return nil, corrupt("a %s cannot be verified without its base", c.Kind)
	}
	if err := c.checkDeclared(limit); err != nil {
		return nil, err
	}
	v := &Verifier{content: c, state: sha256.New()}
	if c.Encoding == Zstd {
		packed, w := io.Pipe()
		v.packed, v.done = w, make(chan error, 1)
		go func() {
			err := zframe.UnpackTo(v.state, packed, c.Size)
			packed.CloseWithError(err) // fails any further writes
			v.done <- err
		}()
	}
	return v, nil
}

// Write consumes the next bytes of the data and does not retain p. After an error, all later calls
// and Finish fail too. Errors match hawser.ErrCorrupt.
func (v *Verifier) Write(p []byte) (int, error) {
	if v.err != nil {
		return 0, v.err
	}
	v.written += uint64(len(p))
	v.crc = UpdateChecksum(v.crc, p)
	switch {
	case v.written > maxData(v.content):
		v.err = corrupt("the data exceeds %d bytes, the maximum for a content of %d bytes", maxData(v.content), v.content.Size)
	case v.packed == nil:
		v.state.Write(p) // never fails
	default:
		if _, err := v.packed.Write(p); err != nil {
			v.err = corruptFrame(err)
		}
	}
	if v.err != nil {
		return 0, v.err
	}
	return len(p), nil
}

// Finish checks that the data was complete, has the given CRC-32C, and decodes to a state with the
// given hash. Errors match hawser.ErrCorrupt.
func (v *Verifier) Finish(crc uint32, sha hawser.Hash) error {
	err := v.stop(nil)
	switch got := hawser.Hash(v.state.Sum(nil)); {
	case v.err != nil:
	case err != nil:
		v.err = corruptFrame(err)
	case v.packed == nil && v.written != v.content.Size:
		v.err = corrupt("got %d bytes, expected %d", v.written, v.content.Size)
	case v.crc != crc:
		v.err = corrupt("checksum is %08x, expected %08x", v.crc, crc)
	case got != sha:
		v.err = corrupt("SHA-256 is %s, expected %s", got, sha)
	}
	return v.err
}

// Close abandons the verification. It is safe to call after Finish or Close.
func (v *Verifier) Close() {
	if v.err == nil {
		v.err = &hawser.Error{Code: hawser.CodeInternal, Op: "content", Msg: "the verifier is closed"}
	}
	_ = v.stop(io.ErrUnexpectedEOF) // the result is not needed
}

// stop stops the decompression goroutine, if it is running, and returns that goroutine's result.
func (v *Verifier) stop(cause error) error {
	if v.done == nil {
		return nil
	}
	v.packed.CloseWithError(cause)
	err := <-v.done
	v.done = nil
	return err
}

// maxData returns the maximum length of c's data. A valid frame is at most slightly longer than its
// contents. Without a limit, a frame could contain endless empty blocks.
func maxData(c Content) uint64 {
	if c.Encoding == Raw {
		return c.Size
	}
	return c.Size + c.Size/256 + 64
}

func corruptFrame(err error) error {
	return &hawser.Error{Code: hawser.CodeCorrupt, Op: "content", Err: err}
}
