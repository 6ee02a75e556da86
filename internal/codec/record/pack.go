// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// sampled is the length of the prefix that decides whether a large state is compressed.
const sampled = 1 << 20

// Pack encodes a whole state and passes it to emit in parts of PartSize bytes, except for the last.
// It buffers only the compressed sample and one part, so it suits states of any size. A part is
// valid only until emit returns. The returned content has no Data or Upload. An empty state has no
// parts. Errors come from emit.
func Pack(state []byte, emit func(part []byte) error) (Content, error) {
	head := EncodeKeyframe(state[:min(len(state), sampled)])
	w := partWriter{emit: emit}
	c := Content{Kind: Keyframe, Encoding: head.Encoding, Size: uint64(len(state))}
	var err error
	switch {
	case c.Encoding == Raw:
		err = w.emitAll(state)
	case len(state) <= sampled:
		err = w.emitAll(head.Data)
	default:
		if err = zframe.PackTo(&w, state, zframe.Fast); err == nil {
			err = w.flush()
		}
	}
	if err != nil {
		return Content{}, err
	}
	c.CRC32C, c.Parts = w.crc, w.parts
	return c, nil
}

// PackEncoding returns the encoding that [Pack] will choose for state, for callers that must send
// it before the first part.
func PackEncoding(state []byte) Encoding {
	return EncodeKeyframe(state[:min(len(state), sampled)]).Encoding
}

// partWriter splits the written bytes into parts.
type partWriter struct {
	emit  func(part []byte) error
	part  []byte
	parts uint32
	crc   uint32
}

// Write implements io.Writer.
func (w *partWriter) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		if w.part == nil {
			w.part = make([]byte, 0, PartSize)
		}
		k := min(PartSize-len(w.part), len(p))
		w.part = append(w.part, p[:k]...)
		p = p[k:]
		if len(w.part) == PartSize {
			if err := w.flush(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

// flush emits the buffered bytes as a part.
func (w *partWriter) flush() error {
	if len(w.part) == 0 {
		return nil
	}
	err := w.emitPart(w.part)
	w.part = w.part[:0]
	return err
}

// emitAll splits data into parts and emits them without copying.
func (w *partWriter) emitAll(data []byte) error {
	for _, part := range PartsOf(data) {
		if err := w.emitPart(part); err != nil {
			return err
		}
	}
	return nil
}

func (w *partWriter) emitPart(part []byte) error {
	w.parts++
	w.crc = UpdateChecksum(w.crc, part)
	return w.emit(part)
}
