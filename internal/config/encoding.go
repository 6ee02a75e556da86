// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

// PlainText converts text to UTF-8 without a byte order mark. It detects the encoding only by the
// mark, and returns unmarked text unchanged. The result may alias text.
func PlainText(text []byte) []byte {
	if rest, marked := bytes.CutPrefix(text, []byte("\ufeff")); marked {
		return rest
	}
	return FromUTF16(text)
}

// FromUTF16 converts text to UTF-8 if text begins with a UTF-16 byte order mark. It returns any
// other text unchanged.
func FromUTF16(text []byte) []byte {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(text, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(text, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return text
	}
	units := make([]uint16, 0, len(text)/2)
	for rest := text[2:]; len(rest) >= 2; rest = rest[2:] {
		units = append(units, order.Uint16(rest))
	}
	return []byte(string(utf16.Decode(units)))
}

// UTF8 is a strict form of [PlainText]. It returns an error for other encodings, such as
// Windows-1252 or UTF-16 without a byte order mark, and for invalid UTF-16.
func UTF8(text []byte) ([]byte, error) {
	plain := PlainText(text)
	isWide := len(text) >= 2 && text[0]^text[1] == 1 && text[0] >= 0xfe
	if isWide && (len(text)%2 != 0 || bytes.ContainsRune(plain, utf8.RuneError)) {
		return nil, errors.New("the text is invalid UTF-16; write it as UTF-8")
	}
	if utf8.Valid(plain) && bytes.IndexByte(plain, 0) < 0 {
		return plain, nil
	}
	for at := 0; ; {
		r, size := utf8.DecodeRune(plain[at:])
		if r == 0 || r == utf8.RuneError && size == 1 {
			return nil, fmt.Errorf("the text is not UTF-8 (byte %#02x at offset %d); write it as UTF-8", plain[at], at)
		}
		at += size
	}
}
