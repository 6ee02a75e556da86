// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package known_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/jepsen/known"
)

func load(t *testing.T, text string) (known.List, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "list.txt")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(known.Variable, path)
	return known.Load(known.Sim)
}

// Claim: a line excuses only violations of its subject and check that have all of its needs.
func TestMatch(t *testing.T) {
	list, err := load(t, "# comment\n\nwide | sim | a/b | x | text\r\nnarrow | sim | a/b | x y | text | with a bar\nother | runs | a/c | | text\n")
	if err != nil {
		t.Fatal(err)
	}
	for violation, want := range map[string]string{"a/b x": "wide", "a/b y z x": "narrow", "a/b y": "", "a/b": "", "a/c x y": ""} {
		words := strings.Fields(violation)
		if got := list.Match(words[0], words[1:]); got != want {
			t.Errorf("%s: got %q, want %q", violation, got, want)
		}
	}
}

// Claim: a malformed line of any subject is an error, and so is a missing list.
func TestLoad_RefusesMistakes(t *testing.T) {
	for _, line := range []string{"name | runs | a/b | text", "name | sim | | x | text"} {
		if _, err := load(t, "#\n"+line); err == nil || !strings.Contains(err.Error(), "list.txt:2") {
			t.Errorf("%s: got %v", line, err)
		}
	}
	t.Setenv(known.Variable, "")
	if _, err := known.Load(known.Sim); err != nil {
		t.Errorf("the project's list: %v", err)
	}
	t.Setenv(known.Variable, "missing.txt")
	if _, err := known.Load(known.Sim); err == nil {
		t.Error("a missing list is no error")
	}
}
