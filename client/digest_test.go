// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// The hash of a state is correct however much the state shares with its base. The base's
// intermediate checksums are reused up to the first difference.
func TestDigest(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	state := make([]byte, 5*markInterval+100)
	for i := range state {
		state[i] = byte(rng.Uint32())
	}
	changed := func(at int) []byte {
		other := bytes.Clone(state)
		other[at]++
		return other
	}
	base := &cachedState{state: state}
	_, _, base.marks = digest(state, nil)
	for name, tc := range map[string]struct {
		state  []byte
		common int
	}{
		"same": {state, 5}, "longer": {append(bytes.Clone(state), state...), 5}, "cut at a mark": {state[:3*markInterval], 3},
		"cut": {state[:3*markInterval-1], 2}, "short": {state[:100], 0}, "empty": {nil, 0},
		"changed at the front": {changed(0), 0}, "before a mark": {changed(2*markInterval - 1), 1}, "after a mark": {changed(2 * markInterval), 2},
		"at the end": {changed(len(state) - 1), 5},
	} {
		for _, before := range []*cachedState{nil, {state: state}, base} {
			got, crc, found := digest(tc.state, before)
			if got != hawser.Hash(sha256.Sum256(tc.state)) || crc != record.Checksum(tc.state) {
				t.Errorf("%s: wrong hash", name)
			}
			if found == nil {
				continue
			}
			if len(*found) != len(tc.state)/markInterval {
				t.Errorf("%s: %d marks for %d bytes", name, len(*found), len(tc.state))
			}
			common := 0
			for i, mark := range *found {
				if before == base && i < len(*base.marks) && mark == (*base.marks)[i] {
					common++
				}
			}
			if before == base && common != tc.common {
				t.Errorf("%s: %d marks are those of the base, want %d", name, common, tc.common)
			}
		}
	}
}

// BenchmarkDigest measures hashing a state of 1 MiB after 1 KiB was appended to it.
func BenchmarkDigest(b *testing.B) {
	state := make([]byte, 1<<20+1<<10)
	base := &cachedState{state: state[:1<<20]}
	_, _, base.marks = digest(base.state, nil)
	b.SetBytes(int64(len(state)))
	for b.Loop() {
		digest(state, base)
	}
}
