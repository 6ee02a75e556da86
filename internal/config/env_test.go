// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package config_test

import (
	"os"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/config"
)

// Claim: quotes and line endings are removed from a value, unless a file has exactly that name.
func TestText_QuotesAndEnds(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir(`"data"`, 0o700); err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{
		"": "", "a": "a", "a\r\n": "a", `"a b"`: "a b", " 'a' ": "a", `"`: `"`, `"a'`: `"a'`, `"data"`: `"data"`, `""`: "", "yes": "yes",
	} {
		if got := config.Text(value); got != want {
			t.Errorf("%q is %q, want %q", value, got, want)
		}
	}
	for value, want := range map[string]string{"yes": "true", `"On"`: "true", "no\n": "false", "off": "false", "1": "1", "maybe": "maybe", "": ""} {
		if got := config.Bool(value); got != want {
			t.Errorf("%q is %q, want %q", value, got, want)
		}
	}
}

// Claim: ~/ is expanded unless a directory named ~ exists.
func TestInHome(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOME", "/home/a")
	for path, want := range map[string]string{"~/d": "/home/a/d", "~": "~", "~b/d": "~b/d", "d": "d", "": "", "/d/~/e": "/d/~/e"} {
		if got := config.ExpandHome(path); got != want {
			t.Errorf("%q is %q, want %q", path, got, want)
		}
	}
	if err := os.Mkdir("~", 0o700); err != nil {
		t.Fatal(err)
	}
	if got := config.ExpandHome("~/d"); got != "~/d" {
		t.Errorf("beside a directory ~ it is %q", got)
	}
}

// Claim: addresses may be on separate lines.
func TestAddresses(t *testing.T) {
	if got := config.Addresses("a:1, b:2\nc:3", "a:1 ,,", "tcp://d:4 http://a:1/"); !slices.Equal(got, []string{"a:1", "b:2", "c:3", "d:4"}) {
		t.Errorf("addresses %q", got)
	}
}
