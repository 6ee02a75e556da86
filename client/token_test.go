// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"os"
	"path/filepath"
	"testing"
)

// Claim: token files are accepted as editors and shells write them, including those on Windows.
func TestReadToken_Forms(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for _, text := range []string{"abc", "abc\n", "\ufeffabc \r\n", "\"abc\"\r\n", " 'abc'\t", "\xff\xfea\x00b\x00c\x00\r\x00\n\x00"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if token, err := readToken(file); token != "abc" || err != nil {
			t.Errorf("%q is read as %q, %v", text, token, err)
		}
	}
	for _, text := range []string{"", "\r\n", "abc\ndef\n", "my token"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if token, err := readToken(file); err == nil {
			t.Errorf("%q is read as %q", text, token)
		}
	}
}
