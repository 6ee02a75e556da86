// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

var (
	codeSpan     = regexp.MustCompile("`([^`\n]+)`")
	relativePath = regexp.MustCompile(`^\.?[\w-]+(/[\w-]+)+(\.[a-z]+)*$`)
	sourceFile   = regexp.MustCompile(`\.(go|py|tsx?|m?js|sh|proto|md)$`)
	// examplePath matches paths with a placeholder, build output, and the files of a reader's project.
	examplePath = regexp.MustCompile(`\b(COMMIT|NAME|SUBJECT)\b|^(app|bin|dist|mine|node_modules|workflows)/`)
)

// Claim: every path in a code span of the documents exists. A path may omit its leading folders.
func TestHygiene_PathsInCodeSpans(t *testing.T) {
	testutil.SkipUnderRace(t)
	t.Chdir(root)
	paths := allPaths(t)
	for _, file := range tree(t, ".md") {
		for _, path := range missingPaths(read(t, file), paths) {
			t.Errorf("%s names %s, which does not exist: correct the path, or extend examplePath", file, path)
		}
	}
}

// Claim: missingPaths reports moved files and folders, and ignores other names with a slash.
func TestHygiene_PathCheckerFindsFaults(t *testing.T) {
	paths := []string{"/sdk", "/sdk/durable", "/sdk/durable/driver", "/sdk/durable/driver/steps.py"}
	const text = "`sdk/durable` `driver/steps.py` `runs/42` `mine/main.go` `durable/steps.py` `river/steps.py` `sdk/old`"
	want := []string{"durable/steps.py", "river/steps.py", "sdk/old"}
	if got := missingPaths(text, paths); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// missingPaths returns the code spans of a document that look like a path, but end none of the paths.
// A span looks like a path if it names a source file, or begins with a top-level folder.
func missingPaths(document string, paths []string) []string {
	var missing []string
	for _, match := range codeSpan.FindAllStringSubmatch(codeBlock.ReplaceAllString(document, ""), -1) {
		span := match[1]
		if !relativePath.MatchString(span) || examplePath.MatchString(span) {
			continue
		}
		first, _, _ := strings.Cut(span, "/")
		if !sourceFile.MatchString(span) && !slices.Contains(paths, "/"+first) {
			continue
		}
		suffix := "/" + span
		if !slices.ContainsFunc(paths, func(path string) bool { return strings.HasSuffix(path, suffix) }) {
			missing = append(missing, span)
		}
	}
	return missing
}

// allPaths returns the repository's files and folders, including test data, each with a leading slash.
func allPaths(t *testing.T) []string {
	t.Helper()
	var paths []string
	err := fs.WalkDir(os.DirFS("."), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && isForeign(path) && entry.Name() != "testdata" {
			return fs.SkipDir
		}
		paths = append(paths, "/"+path)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}
