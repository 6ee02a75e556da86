// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// The rules for names, prefixes and tags are frozen at Unicode 15. Each Go release brings its own
// tables, and a newer table would change or reject names that are already stored.
var (
	// unicode15 contains the assigned code points.
	unicode15 = rangetable.Assigned("15.0.0")

	// invisible contains the categories Cc, Cf, Zl and Zp.
	invisible = &unicode.RangeTable{
		R16: []unicode.Range16{
			{Lo: 0x0000, Hi: 0x001f, Stride: 1},
			{Lo: 0x007f, Hi: 0x009f, Stride: 1},
			{Lo: 0x00ad, Hi: 0x00ad, Stride: 1},
			{Lo: 0x0600, Hi: 0x0605, Stride: 1},
			{Lo: 0x061c, Hi: 0x061c, Stride: 1},
			{Lo: 0x06dd, Hi: 0x06dd, Stride: 1},
			{Lo: 0x070f, Hi: 0x070f, Stride: 1},
			{Lo: 0x0890, Hi: 0x0891, Stride: 1},
			{Lo: 0x08e2, Hi: 0x08e2, Stride: 1},
			{Lo: 0x180e, Hi: 0x180e, Stride: 1},
			{Lo: 0x200b, Hi: 0x200f, Stride: 1},
			{Lo: 0x2028, Hi: 0x202e, Stride: 1},
			{Lo: 0x2060, Hi: 0x2064, Stride: 1},
			{Lo: 0x2066, Hi: 0x206f, Stride: 1},
			{Lo: 0xfeff, Hi: 0xfeff, Stride: 1},
			{Lo: 0xfff9, Hi: 0xfffb, Stride: 1},
		},
		R32: []unicode.Range32{
			{Lo: 0x110bd, Hi: 0x110bd, Stride: 1},
			{Lo: 0x110cd, Hi: 0x110cd, Stride: 1},
			{Lo: 0x13430, Hi: 0x1343f, Stride: 1},
			{Lo: 0x1bca0, Hi: 0x1bca3, Stride: 1},
			{Lo: 0x1d173, Hi: 0x1d17a, Stride: 1},
			{Lo: 0xe0001, Hi: 0xe0001, Stride: 1},
			{Lo: 0xe0020, Hi: 0xe007f, Stride: 1},
		},
		LatinOffset: 3,
	}
)

// Normalize returns text in the spelling that names, prefixes and tags are stored in: normal form C
// as Unicode 15 defines it. Characters that later versions of Unicode have added stay as they are,
// so the result is the same with every Go release. Text that is in normal form C under a later
// version does not change.
func Normalize(text string) string {
	if norm.NFC.QuickSpanString(text) == len(text) {
		return text
	}
	// Unicode guarantees that the normal form of assigned characters never changes.
	var out strings.Builder
	start := 0
	for i, r := range text {
		if unicode.Is(unicode15, r) {
			continue
		}
		out.WriteString(norm.NFC.String(text[start:i]))
		out.WriteRune(r)
		start = i + utf8.RuneLen(r)
	}
	out.WriteString(norm.NFC.String(text[start:]))
	return out.String()
}
