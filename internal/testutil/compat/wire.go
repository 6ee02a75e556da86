// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// unusedFile lists the lines of a release's wire that later versions may lack.
const unusedFile = "unused.txt"

// Previous returns the commit of the previous release, whose nodes and clients work beside those of
// the current build.
func Previous(t testing.TB) string {
	t.Helper()
	return strings.TrimSpace(string(Read(t, filepath.Join(Dir(t), "..", "..", "..", "..", ".ci", "previous-release"))))
}

// Wire fails the test for each line of the previous release's named list that now lacks, unless
// unused.txt contains the line. While a release is being recorded, Wire stores now instead.
func Wire(t testing.TB, name string, now []string) {
	t.Helper()
	if Writing() {
		WriteWire(t, name, now)
		return
	}
	unused := wireFile(t, Previous(t), unusedFile)
	allowed := strings.Split(string(Read(t, unused)), "\n")
	if missing := Missing(ReadWire(t, name), slices.Concat(now, allowed)); len(missing) > 0 {
		t.Errorf("the previous release has these lines in %s, and they are gone or have changed:\n\t%s\n"+
			"Keep them, and add the new form beside them. If that release's nodes and clients never use a line, copy it to %s.",
			name, strings.Join(missing, "\n\t"), unused)
	}
}

// ReadWire returns the named list of the previous release's wire.
func ReadWire(t testing.TB, name string) []byte {
	t.Helper()
	return Read(t, wireFile(t, Previous(t), name))
}

// WriteWire stores a list of the wire of the release that the tests are recording.
func WriteWire(t testing.TB, name string, lines []string) {
	t.Helper()
	writeList(t, wireFile(t, Recording(), name), lines)
	writeList(t, wireFile(t, Recording(), unusedFile), []string{
		"# Copy here each line of proto.txt or http.txt that may go because this release never uses it, below a comment with the reason.",
	})
}

func wireFile(t testing.TB, commit, name string) string {
	t.Helper()
	return filepath.Join(filepath.Dir(Dir(t)), "wire", commit, name)
}
