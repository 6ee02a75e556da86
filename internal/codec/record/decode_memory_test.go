// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"bytes"
	"testing"
)

// Claim: DecodeFrom fills a buffer of exactly the state's size, instead of allocating a larger one.
func TestDecodeFrom_KeepsItsBuffer(t *testing.T) {
	state := bytes.Repeat([]byte("state"), 1000)
	raw := Content{Kind: Keyframe, Encoding: Raw, Size: uint64(len(state)), CRC32C: Checksum(state), Data: state}
	for _, c := range []Content{raw, EncodeKeyframe(state)} {
		spare := make([]byte, len(state))
		got, err := c.DecodeFrom(bytes.NewReader(c.Data), spare, int64(len(state)))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, state) {
			t.Errorf("%v: the decoded state differs", c.Encoding)
		}
		if &got[0] != &spare[0] {
			t.Errorf("%v: the state is in a new buffer of %d bytes", c.Encoding, cap(got))
		}
	}
}
