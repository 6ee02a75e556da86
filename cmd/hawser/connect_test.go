// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
)

// Claim: an invalid port and a file that is not a certificate list are rejected at once. The file
// is read only up to the size limit of such a list.
func TestClientConfig_RefusesAtOnce(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(large, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(large, 1<<40); err != nil {
		t.Skip(err)
	}
	for _, test := range []struct {
		words, text string
		code        int
	}{
		{"--endpoints 127.0.0.1:7420,127.0.0.1:999999", "port from 1 to 65535", cmdutil.ExitUsage},
		{"--endpoints 127.0.0.1:0", "port from 1 to 65535", cmdutil.ExitUsage},
		{"--tls-ca " + large, "no list of certificates", cmdutil.ExitFailure},
	} {
		got := command(t, nil, append(strings.Fields("state show a --timeout 1h"), strings.Fields(test.words)...)...)
		if got.code != test.code || !strings.Contains(got.stderr, test.text) {
			t.Errorf("%s: %+v", test.words, got)
		}
	}
}

// Claim: a list of addresses parses the same regardless of the characters that a file adds around
// it.
func TestSplitAddresses(t *testing.T) {
	want := []string{"a:1", "b:2"}
	for _, list := range []string{"a:1,b:2", " a:1 , b:2,", "\ufeffa:1,b:2\r\n", "a:1,b:2,a:1"} {
		if got := config.Addresses(list); !slices.Equal(got, want) {
			t.Errorf("%q gives %q", list, got)
		}
	}
}
