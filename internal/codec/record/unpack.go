// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"

	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// DecodeFrom is like Decode for a keyframe whose data is read from r, so that the compressed data
// and the state are not both in memory. It reuses spare if it is large enough. It returns the same
// errors as Decode. A read error is either returned as is or wrapped as corruption.
func (c Content) DecodeFrom(r io.Reader, spare []byte, limit int64) ([]byte, error) {
	if c.Kind != Keyframe {
		return nil, corrupt("a %s is no state", c.Kind)
	}
	if err := c.checkDeclared(limit); err != nil {
		return nil, err
	}
	if uint64(cap(spare)) < c.Size {
		spare = make([]byte, 0, c.Size)
	}
	sum := crc32.New(castagnoli)
	data := io.TeeReader(r, sum)
	out := bytes.NewBuffer(spare[:0])
	var err error
	if c.Encoding == Raw {
		_, err = io.CopyN(out, data, int64(c.Size))
		if errors.Is(err, io.EOF) {
			err = corrupt("%d bytes, but %d are declared", out.Len(), c.Size)
		}
	} else if err = zframe.UnpackTo(out, data, c.Size); err != nil {
		err = corruptFrame(err)
	}
	if err != nil {
		return nil, err
	}
	if _, err := io.Copy(io.Discard, data); err != nil {
		return nil, err
	}
	if sum.Sum32() != c.CRC32C {
		return nil, corrupt("checksum is %08x, expected %08x", sum.Sum32(), c.CRC32C)
	}
	return out.Bytes(), nil
}
