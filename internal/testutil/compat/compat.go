// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package compat checks the current build against the listed API and against releases. A list has
// one line per promise, such as a function, a flag or a message field. The lists and recordings are
// in three folders:
//
//   - api has the lists of today's API. "make generate NAME=api" regenerates them.
//   - wire has the protocols of the previous release, whose nodes and clients work beside ours.
//   - testdata has the data of every release, and the commands and rules that its log can contain.
//     A list there omits the lines of earlier releases; up to 0.3.0, lists repeat them.
//
// "make generate NAME=recordings" records the checked-out commit. Never edit a recording.
package compat

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var recorded = flag.String("released.write", "", "record what this `commit` offers, instead of comparing")

// Writing reports whether the tests were asked to record the behavior of a new release, instead of
// comparing with earlier releases.
func Writing() bool { return *recorded != "" }

// Recording returns the commit of the release whose compatibility data the tests are recording. It
// returns "" if the tests only compare with earlier releases.
func Recording() string { return *recorded }

// Dir returns the directory that holds the compatibility data recorded from all releases.
func Dir(t testing.TB) string {
	t.Helper()
	for root := "."; len(root) < 100; root = filepath.Join(root, "..") {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			return filepath.Join(root, "internal", "testutil", "compat", "testdata")
		}
	}
	t.Fatal("the test does not run inside the module")
	return ""
}

// Files returns the path of the compatibility data file with the given name, for each release that
// has recorded such a file. It fails the test if no release has.
func Files(t testing.TB, name string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(Dir(t), "*", name))
	if err != nil || len(files) == 0 {
		t.Fatalf("no release in %s has %s: %v", Dir(t), name, err)
	}
	return files
}

// FilesOfAll is like [Files], but fails the test unless every release has recorded the file.
func FilesOfAll(t testing.TB, name string) []string {
	t.Helper()
	files := Files(t, name)
	for _, data := range Files(t, dataFile) {
		if !slices.Contains(files, filepath.Join(filepath.Dir(data), name)) {
			t.Fatalf("the release %s has no recording %s", Commit(data), name)
		}
	}
	return files
}

// Commit returns the commit of the release from which the given file of compatibility data was
// recorded.
func Commit(file string) string { return filepath.Base(filepath.Dir(file)) }

// Read returns the contents of a file of recorded compatibility data.
func Read(t testing.TB, file string) []byte {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// Write stores a file of compatibility data for the release that the tests are recording.
func Write(t testing.TB, name string, data []byte) {
	t.Helper()
	dir := filepath.Join(Dir(t), *recorded)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
		t.Fatal(err)
	}
}

// Keep checks that the current list, now, still contains every line that each release recorded
// under the given name. It fails the test for each missing line. While a release is being recorded,
// Keep instead stores the lines that no earlier release has.
func Keep(t testing.TB, name string, now []string) {
	t.Helper()
	if Writing() {
		Write(t, name, added(t, name, now))
		return
	}
	for _, file := range Files(t, name) {
		for _, line := range Missing(Read(t, file), now) {
			t.Errorf("commit %s released this, and it is gone or has changed: %s\n\tKeep it as it was, and add the new form beside it.", Commit(file), line)
		}
	}
}

// added returns the sorted list of the lines in now that no other release has recorded under the
// given name.
func added(t testing.TB, name string, now []string) []byte {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(Dir(t), "*", name))
	if err != nil {
		t.Fatal(err)
	}
	isListed := map[string]bool{}
	for _, file := range files {
		if Commit(file) == Recording() {
			continue
		}
		for line := range strings.Lines(string(Read(t, file))) {
			isListed[line] = true
		}
	}
	var list []byte
	for _, line := range slices.Sorted(slices.Values(now)) {
		if line += "\n"; !isListed[line] {
			list = append(list, line...)
			isListed[line] = true
		}
	}
	return list
}

// Missing returns the lines of the recorded list that do not appear in the current list, now.
func Missing(list []byte, now []string) []string {
	have := make(map[string]bool, len(now))
	for _, line := range now {
		have[line] = true
	}
	var missing []string
	for line := range bytes.Lines(list) {
		if line := strings.TrimSuffix(string(line), "\n"); !have[line] {
			missing = append(missing, line)
		}
	}
	return missing
}
