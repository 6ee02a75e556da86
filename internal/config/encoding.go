// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var errUnmarked = errors.New("is not UTF-8; it may be UTF-16 that lacks a byte order mark, or that a shell has read; save it as UTF-8")

// Decode converts the content of a file to UTF-8 according to its byte order mark, and removes the mark.
// It returns unmarked bytes unchanged, so a comment may have another encoding. It rejects a NUL, which
// UTF-16 without a mark contains. Its error continues a sentence about the file, and does not quote text.
func Decode(text []byte) ([]byte, error) {
	plain, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	if err != nil || bytes.IndexByte(plain, 0) >= 0 {
		return nil, errUnmarked
	}
	return plain, nil
}

// NewDecoder returns a reader that converts r like [Decode], but does not reject a NUL.
func NewDecoder(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// UTF8 is a strict form of [Decode]. It also rejects other encodings, such as Windows-1252, and invalid
// UTF-16.
func UTF8(text []byte) ([]byte, error) {
	if utf8.Valid(text) && bytes.IndexByte(text, 0) < 0 { // avoid copying a request's body
		return bytes.TrimPrefix(text, []byte("\ufeff")), nil
	}
	plain, err := Decode(text)
	if err != nil {
		return nil, fmt.Errorf("the text %w", err)
	}
	at := bytes.IndexRune(plain, utf8.RuneError) // an invalid byte, or the decoder's replacement for invalid UTF-16
	switch {
	case at < 0:
		return plain, nil
	case utf8.Valid(plain):
		return nil, errors.New("the text is invalid UTF-16; write it as UTF-8")
	}
	return nil, fmt.Errorf("the text is not UTF-8 (byte %#02x at offset %d); write it as UTF-8", plain[at], at)
}
