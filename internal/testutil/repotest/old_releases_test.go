// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// releasePages are the documents that may name old releases.
var releasePages = []string{"CHANGELOG.md", "docs/upgrade.md", "docs/reference/old-data.md"}

// versionLists are the documents that list the versions of dependencies or of measured programs.
var versionLists = []string{"docs/decisions/0002-dependencies.md", "tools/bench/results/peers.md"}

// dottedNumber matches a version or an IP address, and a code span directly before it.
var dottedNumber = regexp.MustCompile("(`[^` ]+` v?)?" + `(\d+(?:\.\d+)+)`)

// Claim: only releasePages name an old release.
func TestHygiene_OldReleases(t *testing.T) {
	testutil.SkipUnderRace(t)
	t.Chdir(root)
	current := releaseVersion(t)
	releases := captures(t, "docs/upgrade.md", `(?m)^\| (\d+\.\d+\.\d+) \|`)
	old := slices.DeleteFunc(releases, func(release string) bool { return release == current })
	if len(old) == 0 {
		t.Fatal("the table in docs/upgrade.md lists no old release")
	}
	for _, file := range tree(t, ".md") {
		page := filepath.ToSlash(file)
		if slices.Contains(releasePages, page) || slices.Contains(versionLists, page) {
			continue
		}
		for i, line := range strings.Split(read(t, file), "\n") {
			if namesRelease(line, old) {
				t.Errorf("%s:%d names an old release: move the fact to one of %q, or write another project's version as `name` 1.2.3",
					page, i+1, releasePages)
			}
		}
	}
}

// Claim: namesRelease finds Hawser's releases, and ignores addresses and other projects' versions.
func TestHygiene_ReleaseCheckerFindsFaults(t *testing.T) {
	for line, want := range map[string]bool{
		"Nodes of 0.4.0 refuse it.": true,
		"It changed in v0.0.1.":     true,
		"Use `hawserdb` 0.4.0.":     true,
		"Use `raft-wal` 0.4.0.":     false,
		"Dial 127.0.0.1:7420.":      false,
		"Use 10.4.0 or 0.0.17.":     false,
	} {
		if got := namesRelease(line, []string{"0.0.1", "0.4.0"}); got != want {
			t.Errorf("namesRelease(%q) = %v, want %v", line, got, want)
		}
	}
}

// namesRelease reports whether line contains one of the releases, except after another project's name.
func namesRelease(line string, releases []string) bool {
	for _, match := range dottedNumber.FindAllStringSubmatch(line, -1) {
		project := match[1]
		isOurs := project == "" || strings.Contains(project, "hawser")
		if isOurs && slices.Contains(releases, match[2]) {
			return true
		}
	}
	return false
}
