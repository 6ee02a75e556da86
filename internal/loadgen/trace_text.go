// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package loadgen

import (
	"math"
	"math/rand/v2"
	"strconv"
)

const (
	vocabulary = 3000
	// maxRecent is the number of bytes of recent output that can be repeated.
	maxRecent = 256 * kilobyte
)

// text generates text that compresses like prose and tool output. The text is already escaped for
// JSON.
type text struct {
	rng   *rand.Rand
	words []string
	// past holds recent output. It is repeated because agents often reread the same files.
	past []byte
}

var syllables = [...]string{
	"an", "ar", "be", "co", "de", "di", "en", "er", "ex", "fi", "in", "is", "le", "lo", "ma", "me", "ne", "no", "on", "or",
	"pa", "pe", "po", "ra", "re", "ri", "se", "si", "st", "ta", "te", "ti", "to", "tr", "un", "ur", "ve", "vi", "wa", "th",
}

func newText(rng *rand.Rand) *text {
	t := &text{rng: rng, words: make([]string, vocabulary)}
	for i := range t.words {
		for range 1 + rng.IntN(4) {
			t.words[i] += syllables[rng.IntN(len(syllables))]
		}
	}
	return t
}

// word returns a random word with a Zipf distribution, as in real text.
func (t *text) word() string {
	return t.words[int(math.Pow(vocabulary, t.rng.Float64()))%vocabulary]
}

// prose appends sentences until b has end bytes.
func (t *text) prose(b []byte, end int) []byte {
	for len(b) < end {
		for range 4 + t.rng.IntN(14) {
			b = append(append(b, t.word()...), ' ')
		}
		b = append(b[:len(b)-1], ". "...)
		if t.rng.IntN(8) == 0 {
			b = append(b, `\n\n`...)
		}
	}
	return trim(b, end)
}

// output appends tool output to b until len(b) equals end. The output consists of similar lines,
// which often repeat earlier output.
func (t *text) output(b []byte, end int) []byte {
	begin := len(b)
	for len(b) < end {
		if len(t.past) > 4*kilobyte && t.rng.IntN(3) == 0 {
			b = t.repeat(b)
			continue
		}
		b = t.lines(b)
	}
	b = trim(b, end)
	t.past = append(t.past, b[begin:]...)
	if over := len(t.past) - maxRecent; over > 0 {
		t.past = append(t.past[:0], t.past[over:]...)
	}
	return b
}

// repeat appends a piece of earlier output.
func (t *text) repeat(b []byte) []byte {
	n := min(kilobyte+t.rng.IntN(3*kilobyte), len(t.past))
	from := t.rng.IntN(len(t.past) - n + 1)
	piece := t.past[from : from+n]
	for len(piece) > 0 && piece[0] != ' ' { // do not start inside an escape sequence
		piece = piece[1:]
	}
	return append(trim(append(b, piece...), len(b)+len(piece)), ' ')
}

// lines appends a few lines of a listing, a log or a program.
func (t *text) lines(b []byte) []byte {
	form := t.rng.IntN(3)
	file := t.word() + "/" + t.word()
	number := t.rng.IntN(900)
	for range 5 + t.rng.IntN(40) {
		number += 1 + t.rng.IntN(3)
		switch form {
		case 0:
			b = append(append(append(b, file...), ".py:"...), strconv.Itoa(number)...)
			b = append(append(append(b, ":    def "...), t.word()...), "(self, "...)
			b = append(append(b, t.word()...), "):"...)
		case 1:
			b = append(append(b, "2026-01-17 10:"...), strconv.Itoa(10+number%50)...)
			b = append(append(append(b, " INFO "...), file...), " "...)
			b = append(append(append(append(b, t.word()...), '='), strconv.Itoa(t.rng.IntN(10000))...), " ok"...)
		default:
			b = append(append(b, strconv.Itoa(number)...), "        return "...)
			b = append(append(append(append(b, t.word()...), '.'), t.word()...), "()"...)
		}
		b = append(b, `\n`...)
	}
	return b
}

// trim cuts b to end bytes without leaving half an escape.
func trim(b []byte, end int) []byte {
	b = b[:min(end, len(b))]
	if n := len(b); n > 0 && b[n-1] == '\\' {
		b[n-1] = ' '
	}
	return b
}
