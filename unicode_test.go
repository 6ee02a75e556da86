// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser_test

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"math/rand/v2"
	"testing"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/hawserdb/hawser"
)

// spellings yields each code point of the first three planes between two combining marks, and random
// sequences of characters that combine in Unicode 15, 16 or 17.
func spellings() iter.Seq[string] {
	combining := []rune("ae/\u0301\u0307\u0323\u0334\u00e9\u212b\u0958\u1100\u1161\u11a8\uac00\U0001d15e\U00011099\U000110ba" +
		"\u0897\u1add\U000105c9\U000105d2\U00011382\U000113c2\U000113c9\U000113ce\U0001611e\U00016129\U00016d63\U00016d67\U00016d68\U0001e6e3")
	return func(yield func(string) bool) {
		for r := range rune(0x30000) {
			if utf8.ValidRune(r) && !yield("a\u0301"+string(r)+"\u0323") {
				return
			}
		}
		random := rand.New(rand.NewPCG(15, 17))
		for range 50_000 {
			text := make([]rune, 1+random.Uint64()%6)
			for i := range text {
				text[i] = combining[random.Uint64()%uint64(len(combining))]
			}
			if !yield(string(text)) {
				return
			}
		}
	}
}

// Claim: names are spelled as with the tables of Unicode 15, which release 0.8.0 had. The digest was
// computed with those tables, and must never change.
func TestNormalize_IsFrozen(t *testing.T) {
	digest := sha256.New()
	for text := range spellings() {
		fmt.Fprintln(digest, hawser.Normalize(text))
	}
	const want = "91a0901b8e3cf431093b5e283d0ca27ece7cff12999742d8c074e8c5ce0a7030"
	if got := fmt.Sprintf("%x", digest.Sum(nil)); got != want {
		t.Errorf("got the digest %s, want %s", got, want)
	}
}

// Claim: a stored name, prefix or tag is reachable by its own spelling, whether it was normalized with
// the tables of Unicode 15, or with those of this Go release, as in release 0.9.0.
func TestNormalize_KeepsStoredSpellings(t *testing.T) {
	for text := range spellings() {
		for _, stored := range []string{hawser.Normalize(text), norm.NFC.String(text)} {
			if got := hawser.Normalize(stored); got != stored {
				t.Fatalf("Normalize(%+q) = %+q", stored, got)
			}
		}
	}
	for _, stored := range []string{"\u00e9\U00016d63\U00016d67", "\u00e9\U00016d69", "a\u0897\u0323", "\u1ea1\u0897"} {
		if id, err := hawser.NewAgentID("", stored); err != nil || id.Name != stored {
			t.Errorf("NewAgentID(%+q) = %+q, %v", stored, id.Name, err)
		}
		if prefix, err := hawser.NewPrefix(stored); err != nil || prefix != stored {
			t.Errorf("NewPrefix(%+q) = %+q, %v", stored, prefix, err)
		}
		if tag, err := hawser.NewTag(stored); err != nil || tag != stored {
			t.Errorf("NewTag(%+q) = %+q, %v", stored, tag, err)
		}
	}
}

// Claim: a name may contain every code point but the 237 that are control or formatting characters or
// separators of lines in Unicode 15.
func TestNewAgentID_RejectsFrozenCharacters(t *testing.T) {
	rejected := 0
	for r := range unicode.MaxRune + 1 {
		if _, err := hawser.NewAgentID("", "a"+string(r)+"b"); err == nil {
			continue
		}
		rejected++
		if !unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) {
			t.Errorf("%U is rejected", r)
		}
	}
	if rejected != 237 {
		t.Errorf("got %d rejected characters, want 237", rejected)
	}
}
