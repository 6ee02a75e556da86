// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// minPacked is the size above which a state is compressed. For smaller states the frame header
// cancels the gain.
const minPacked = 200

// maxAllLiterals is the size of the largest state whose delta may consist entirely of inserted
// bytes. In a larger state, at most three quarters of the bytes may be inserted. Beyond that, a
// delta is as long as a keyframe and costs more time and memory.
const maxAllLiterals = 256

// EncodeKeyframe encodes a whole state, compressing it if that saves space. The result may alias
// state, which must not be modified while the result is in use.
func EncodeKeyframe(state []byte) Content {
	c := Content{Kind: Keyframe, Encoding: Raw, Size: uint64(len(state)), Data: state}
	if len(state) > minPacked && !looksRandom(state) {
		packed := zframe.Pack(make([]byte, 0, len(state)/4+64), state, zframe.Fast)
		if len(packed) < len(state) {
			c.Encoding, c.Data = Zstd, packed
		}
	}
	c.CRC32C = Checksum(c.Data)
	return c
}

const (
	// maxRandom is the size of the largest state that skips compression if it looks random. A
	// larger state may still contain repetitions.
	maxRandom = 4 << 10
	// samples is the number of bytes that looksRandom samples. A state looks random if the sample
	// has more than maxDistinct distinct byte values. Random data averages 162 distinct values, and
	// text has fewer than 100.
	samples, maxDistinct = 256, 140
)

// looksRandom reports whether a small state appears incompressible, for example because it is
// encrypted or already compressed.
func looksRandom(state []byte) bool {
	if len(state) < samples || len(state) > maxRandom {
		return false
	}
	var isNew [256]uint8
	for i := range isNew {
		isNew[i] = 1
	}
	distinct := 0
	for i, step := 0, (len(state)/samples-1)|1; i < samples; i++ { // an even step could miss patterns in arrays of numbers
		b := state[i*step]
		distinct += int(isNew[b]) // avoids a branch, which would often be mispredicted
		isNew[b] = 0
	}
	return distinct > maxDistinct
}

// Unrelated reports whether searching for a delta from base to target is pointless, as is typical
// of encrypted states. The search is pointless if both states are small, target looks random, and
// base contains none of 16 short byte sequences sampled evenly from target.
func Unrelated(base, target []byte) bool {
	const words, word = 16, 8
	if len(base) > maxRandom || !looksRandom(target) {
		return false
	}
	for i := range words {
		if bytes.Contains(base, target[i*(len(target)-word)/(words-1):][:word]) {
			return false
		}
	}
	return true
}

// EncodeDelta encodes the delta from base to target and verifies it. It returns false if the caller
// should save a keyframe instead: either target has little in common with base, or the delta does
// not reproduce target, which would be a codec bug.
func EncodeDelta(base, target []byte) (Content, bool) {
	maxLiterals := len(target)
	if maxLiterals > maxAllLiterals {
		maxLiterals = maxLiterals / 4 * 3
	}
	d, ok := delta.EncodeWithin(base, target, maxLiterals)
	if !ok {
		return Content{}, false
	}
	if !delta.Produces(base, d, target) {
		return Content{}, false
	}
	return Content{Kind: Delta, Encoding: Raw, Size: uint64(len(d)), CRC32C: Checksum(d), Data: d}, true
}

// Difference is like [EncodeDelta] but also accepts states with nothing in common, so the delta may
// be as long as target. Errors match hawser.ErrInternal.
func Difference(base, target []byte) (Content, error) {
	d := delta.Encode(base, target)
	if !delta.Produces(base, d, target) {
		return Content{}, fmt.Errorf("a delta of %d bytes does not reproduce the state: %w", len(d), hawser.ErrInternal)
	}
	return Content{Kind: Delta, Encoding: Raw, Size: uint64(len(d)), CRC32C: Checksum(d), Data: d}, nil
}

// Decode validates and decompresses c. It allocates at most the declared size, which must not
// exceed limit. The result aliases c.Data if c is uncompressed. Errors match hawser.ErrCorrupt or
// hawser.ErrTooLarge, or hawser.ErrInternal if the parts are not loaded.
func (c Content) Decode(limit int64) ([]byte, error) {
	if err := c.Check(limit); err != nil {
		return nil, err
	}
	if c.Encoding == Raw {
		return c.Data, nil
	}
	out := make([]byte, c.Size)
	if err := zframe.Unpack(out, c.Data); err != nil {
		return nil, corruptFrame(err)
	}
	return out, nil
}

// Verify decodes the keyframe c and checks that its SHA-256 equals sha. Errors match
// hawser.ErrCorrupt or hawser.ErrTooLarge.
func Verify(c Content, sha hawser.Hash, limit int64) error {
	if c.Kind != Keyframe {
		return corrupt("a %s cannot be verified without its base", c.Kind)
	}
	state, err := c.Decode(limit)
	if err != nil {
		return err
	}
	if got := hawser.Hash(sha256.Sum256(state)); got != sha {
		return corrupt("SHA-256 is %s, expected %s", got, sha)
	}
	return nil
}

// DecodeFrom is like Decode for a keyframe whose data is read from r, so that the compressed data
// and the state are not both in memory. It reuses spare if it is large enough. It returns the same
// errors as Decode. A read error is either returned as is or wrapped as corruption.
func (c Content) DecodeFrom(r io.Reader, spare []byte, limit int64) ([]byte, error) {
	if c.Kind != Keyframe {
		return nil, corrupt("a %s is not a complete state", c.Kind)
	}
	if err := c.checkDeclared(limit); err != nil {
		return nil, err
	}
	if uint64(cap(spare)) < c.Size {
		spare = make([]byte, 0, c.Size)
	}
	sum := crc32.New(castagnoli)
	data := io.TeeReader(r, sum)
	state := spare[:c.Size]
	var err error
	if c.Encoding == Raw {
		var n int
		n, err = io.ReadFull(data, state) // a bytes.Buffer would double its size to read the last bytes
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = corrupt("got %d bytes, expected %d", n, c.Size)
		}
	} else if err = zframe.UnpackTo(bytes.NewBuffer(state[:0]), data, c.Size); err != nil {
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
	return state, nil
}
