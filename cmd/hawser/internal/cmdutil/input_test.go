// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: input is read from stdin or a file. Oversized input is rejected as soon as it exceeds the
// limit, or before reading if its size is known.
func TestReadInput(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(path, []byte("from file"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := &Env{Stdin: strings.NewReader("from stdin")}
	for _, test := range []struct{ path, want string }{{path, "from file"}, {"-", "from stdin"}} {
		if got, err := env.ReadInput(test.path, "state", 100); err != nil || string(got) != test.want {
			t.Errorf("readInput(%q) = %q, %v", test.path, got, err)
		}
	}
	env.Stdin = endless{}
	if _, err := env.ReadInput("", "state", 100); !errors.Is(err, hawser.ErrTooLarge) {
		t.Errorf("an endless state: %v", err)
	}
	env.Stdin = bytes.NewReader(make([]byte, 100))
	if got, err := env.ReadInput("", "state", 100); err != nil || len(got) != 100 {
		t.Errorf("the largest state: %d bytes, %v", len(got), err)
	}
	if _, err := env.OpenInput(path+"none", "state", 100); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
	if _, err := env.OpenInput(path, "state", len("from file")-1); !errors.Is(err, hawser.ErrTooLarge) {
		t.Errorf("a file that is too large: %v", err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if _, err := f.Seek(int64(len("from ")), io.SeekStart); err != nil {
		t.Fatal(err)
	}
	env.Stdin = f
	if got, err := env.ReadInput("", "state", len("file")); err != nil || string(got) != "file" {
		t.Errorf("the rest of a file on stdin: %q, %v", got, err)
	}
}

type endless struct{}

func (endless) Read(b []byte) (int, error) { return len(b), nil }
