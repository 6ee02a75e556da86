// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"math/rand/v2"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// sampleOf returns a random text that re matches, apart from its word boundaries.
func sampleOf(rng *rand.Rand, re *syntax.Regexp) string {
	var text strings.Builder
	switch re.Op { //nolint:exhaustive // the other operators only join their parts
	case syntax.OpLiteral:
		for _, r := range re.Rune {
			for re.Flags&syntax.FoldCase != 0 && rng.IntN(2) == 0 {
				r = unicode.SimpleFold(r)
			}
			text.WriteRune(r)
		}
	case syntax.OpCharClass:
		i := 2 * rng.IntN(len(re.Rune)/2)
		text.WriteRune(re.Rune[i] + rng.Int32N(re.Rune[i+1]-re.Rune[i]+1))
	case syntax.OpAlternate:
		return sampleOf(rng, re.Sub[rng.IntN(len(re.Sub))])
	case syntax.OpQuest, syntax.OpStar:
		if rng.IntN(2) == 0 {
			return sampleOf(rng, re.Sub[0])
		}
	default:
		for _, part := range re.Sub {
			text.WriteString(sampleOf(rng, part))
		}
	}
	return text.String()
}

// Claim: the clues let no secret pass. The samples come from the patterns, so they cover a new name too.
func TestRedactError_EveryMatchHasAClue(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, secret := range foreignSecrets {
		re, err := syntax.Parse(secret.pattern.String(), syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		re = re.Simplify()
		for range 2000 {
			sample := sampleOf(rng, re)
			squeezed := squeeze(sample)
			if !slices.ContainsFunc(secret.clues, func(clue string) bool { return strings.Contains(squeezed, clue) }) {
				t.Fatalf("%q matches %s, but contains none of %q", sample, secret.pattern, secret.clues)
			}
		}
	}
}

func BenchmarkRedactError(b *testing.B) {
	const text = `POST "https://api.model.example/v1/messages": 429 Too Many Requests (Request-ID: req_0123456789) ` +
		`{"type":"error","error":{"type":"rate_limit_error","message":"over the limit of 400,000 input tokens per minute"}}`
	for b.Loop() {
		RedactError(text)
	}
}
