// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"math/rand/v2"
	"testing"
)

// Refine keeps the target of any delta, and replaces insertions that repeat nearby parts of the base.
func TestRefine(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	rng := rand.New(source)
	for round := range 300 {
		base := make([]byte, 1+rng.IntN(200_000))
		_, _ = source.Read(base)
		var s scratch
		var target []byte
		fresh := 0 // counts the inserted bytes that do not occur in the base
		for range rng.IntN(6) {
			at := int(s.w.next)
			text := make([]byte, rng.IntN(60))
			_, _ = source.Read(text)
			fresh += len(text)
			text = append(text, base[max(at-rng.IntN(3000), 0):at]...)
			s.w.insert(text)
			target = append(target, text...)
			if rng.IntN(4) == 0 {
				break
			}
			from := rng.IntN(len(base))
			size := 1 + rng.IntN(len(base)-from)
			s.w.copy(from, size)
			target = append(target, base[from:from+size]...)
		}
		s.w.finish()
		coarse := s.result(base, target, header.appendPlain)
		refined, ok := Refine(base, coarse, target)
		if !ok || !Produces(base, refined, target) {
			t.Fatalf("round %d: the refined delta does not produce the target", round)
		}
		if len(refined) > fresh+400 {
			t.Errorf("round %d: the refined delta has %d bytes for %d new bytes", round, len(refined), fresh)
		}
		if _, ok := Refine(base[1:], coarse, target); ok {
			t.Errorf("round %d: a base of another size was accepted", round)
		}
	}
}
