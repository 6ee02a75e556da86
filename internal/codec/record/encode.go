// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/zframe"
)

// minPacked is the shortest state that is worth packing: below it the header
// of a frame eats the gain.
const minPacked = 200

// maxWholly is the largest state of which a delta may insert all. Of larger
// ones it may insert three quarters: with more it is as long as the keyframe,
// and making it takes more time and memory.
const maxWholly = 256

// EncodeKeyframe packs a whole state. The result may alias state, which must
// not be changed while it is in use.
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
	// maxRandom is the longest state that is not packed because it looks random: a longer one
	// may repeat itself.
	maxRandom = 4 << 10
	// samples are the bytes that are looked at, and maxDistinct how many different ones there may be.
	// Random ones have 162 on average, texts fewer than 100.
	samples, maxDistinct = 256, 140
)

// looksRandom reports whether a short state is encrypted, packed already, or otherwise without
// anything that packing could leave out.
func looksRandom(state []byte) bool {
	if len(state) < samples || len(state) > maxRandom {
		return false
	}
	var isNew [256]uint8
	for i := range isNew {
		isNew[i] = 1
	}
	distinct := 0
	for i, step := 0, (len(state)/samples-1)|1; i < samples; i++ { // odd, or it could miss what numbers have in common
		b := state[i*step]
		distinct += int(isNew[b]) // a condition would mostly be mispredicted
		isNew[b] = 0
	}
	return distinct > maxDistinct
}

// Unrelated reports whether a delta from base to target is not worth a search: both are short, and
// target looks random and has none of 16 evenly spread words in common with base. Encrypted states are like that.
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

// EncodeDelta makes the delta from base to target, and compares what it gives. It
// returns false, for save a keyframe, if target has little in common with base,
// and instead of a delta that does not give the target back, which would be a
// defect of the codec.
func EncodeDelta(base, target []byte) (Content, bool) {
	maxLiterals := len(target)
	if maxLiterals > maxWholly {
		maxLiterals = maxLiterals / 4 * 3
	}
	d, ok := delta.EncodeWithin(base, target, maxLiterals)
	if !ok {
		return Content{}, false
	}
	if !delta.Gives(base, d, target) {
		return Content{}, false
	}
	return Content{Kind: Delta, Encoding: Raw, Size: uint64(len(d)), CRC32C: Checksum(d), Data: d}, true
}

// Difference is [EncodeDelta] for states that may have nothing in common: the delta may
// be as long as target. Errors match hawser.ErrInternal.
func Difference(base, target []byte) (Content, error) {
	d := delta.Encode(base, target)
	if !delta.Gives(base, d, target) {
		return Content{}, fmt.Errorf("a delta of %d bytes does not give the state back: %w", len(d), hawser.ErrInternal)
	}
	return Content{Kind: Delta, Encoding: Raw, Size: uint64(len(d)), CRC32C: Checksum(d), Data: d}, nil
}

// Decode checks and unpacks c. It takes no more memory than the declared
// size, which may be at most limit. The result aliases c.Data when that is
// not packed. Errors match hawser.ErrCorrupt and hawser.ErrTooLarge, and
// hawser.ErrInternal while the parts are not loaded.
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

// Verify unpacks the keyframe c and compares its SHA-256. Errors match
// hawser.ErrCorrupt and hawser.ErrTooLarge.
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
