// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var writesAPI = flag.Bool("api.write", false, "regenerate the lists of the API, instead of comparing")

// API fails the test for each line of the named list in the folder api that now lacks. New lines
// pass. With the flag -api.write, API replaces the list with now.
func API(t testing.TB, name string, now []string) {
	t.Helper()
	file := filepath.Join(filepath.Dir(Dir(t)), "api", name)
	if *writesAPI {
		writeList(t, file, now)
		return
	}
	if missing := Missing(Read(t, file), now); len(missing) > 0 {
		t.Errorf("these lines of %s are gone or have changed:\n\t%s\n"+
			"If users gain from the break, add an upgrade step to the changelog, and run: make generate NAME=api ONLY=go",
			file, strings.Join(missing, "\n\t"))
	}
}

// writeList writes the distinct lines to a file, in sorted order.
func writeList(t testing.TB, file string, lines []string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	lines = slices.Compact(slices.Sorted(slices.Values(lines)))
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}
