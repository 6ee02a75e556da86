// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testFile matches the usual names of test files in Python and JavaScript.
var testFile = regexp.MustCompile(`/test_[^/]*\.py$|_test\.py$|\.(test|spec|long)\.\w+$`)

// selectedFile matches the test files that the steps of make check and make full select.
var selectedFile = regexp.MustCompile(`^(` + strings.Join([]string{
	`(sdk/python/tests|tests/interruptions|tests/model|tests/network|tools/site|examples/clusters/tests)/.*\.py`,
	`deploy/kubernetes/test_(chart|cluster)\.py`,
	`(gateway/console|sdk/python/page)/test/[^/]*\.(test|long)\.ts`,
	`sdk/typescript(|-ai-sdk|-langgraph|-mastra|-sessions|-workflow)/test/[^/]*\.test\.ts`,
	`tests/(langgraph-server/frontends|workflow-sdk/(runtime|next))/[^/]*\.test\.ts`,
	`tests/(langgraph-server/clients|errors|libraries)/[^/]*\.test\.js`,
}, "|") + `)$`)

// Claim: no test file has a name or a folder that the steps do not select.
func TestSuites_EveryFileIsSelected(t *testing.T) {
	t.Chdir(root)
	for _, file := range tree(t, ".py", ".ts", ".tsx", ".js", ".mjs") {
		if file = filepath.ToSlash(file); testFile.MatchString(file) && !selectedFile.MatchString(file) {
			t.Errorf("no step runs %s: move the file, or add a step and extend selectedFile", file)
		}
	}
}

// Claim: npm scripts give Node.js patterns of test files, so that a new file runs too.
func TestSuites_ScriptsUsePatterns(t *testing.T) {
	t.Chdir(root)
	namesFile := regexp.MustCompile(`node --test .*\w\.(test|long)\.[jt]s`)
	for _, file := range tree(t, ".json") {
		if filepath.Base(file) != "package.json" {
			continue
		}
		var manifest struct {
			Scripts map[string]string `json:"scripts"`
		}
		if err := json.Unmarshal([]byte(read(t, file)), &manifest); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, name := range []string{"test", "test:long"} {
			if namesFile.MatchString(manifest.Scripts[name]) {
				t.Errorf("%s: the script %s names a test file; use a pattern", file, name)
			}
		}
	}
}

// Claim: every target of tests/trials/Makefile is a step of make full or of a release.
func TestSuites_EveryTrialRuns(t *testing.T) {
	t.Chdir(root)
	steps := slices.Concat(
		captures(t, ".ci/full", `(?m)^[a-z0-9-]+  +([a-z-]+)`),
		captures(t, ".ci/explore", `steps "([a-z-]+)`),
		captures(t, "docs/releasing.md", "`make ([a-z-]+)"),
	)
	for _, target := range captures(t, "tests/trials/Makefile", makeTarget.String()) {
		if !slices.Contains(steps, target) {
			t.Errorf("nothing runs make %s: add it to .ci/full or docs/releasing.md", target)
		}
	}
}

// Claim: the steps of make check, make full and make explore name exactly the existing suites.
func TestSuites_EverySuiteRuns(t *testing.T) {
	t.Chdir(root)
	const step = `suite NAME=([a-z-]+)`
	steps := slices.Concat(captures(t, ".ci/check", step), captures(t, ".ci/full", step), captures(t, ".ci/explore", step))
	suites := captures(t, "scripts/suites.sh", `(?m)^job_([a-z-]+)`)
	for _, suite := range suites {
		if !slices.Contains(steps, suite) {
			t.Errorf("nothing runs the suite %s: add it to .ci/full", suite)
		}
	}
	for _, name := range steps {
		if !slices.Contains(suites, name) {
			t.Errorf("a step in .ci names the suite %s, which scripts/suites.sh lacks", name)
		}
	}
}

// Claim: make full runs every scenario of the Kubernetes test.
func TestSuites_EveryScenarioRuns(t *testing.T) {
	t.Chdir(root)
	lists := captures(t, ".ci/full", `SCENARIOS=(\S+)`)
	selected := strings.Split(strings.Join(lists, ","), ",")
	for _, scenario := range captures(t, "deploy/kubernetes/test_cluster.py", `(?m)^def test_(\w+)`) {
		if !slices.Contains(selected, scenario) {
			t.Errorf(".ci/full omits the scenario %s", scenario)
		}
	}
}

// Claim: each lock contains the pins of its requirements, also for environments that CI does not
// install, and names no registry.
func TestSuites_LocksAreCurrent(t *testing.T) {
	t.Chdir(root)
	pin := regexp.MustCompile(`(?m)^([\w-]+)(?:\[.*\])?(==[\w.]+)$`) // a pin with a marker may be for an older Python than the lock supports
	for _, line := range captures(t, "scripts/lock-python.sh", `(?m)^lock \S+ (.*)`) {
		files := strings.Fields(line)
		name := strings.TrimSuffix(files[len(files)-1], ".txt") + ".lock"
		lock := read(t, name)
		if strings.Contains(lock, "://") {
			t.Errorf("%s contains a URL", name)
		}
		for _, file := range files {
			for _, match := range pin.FindAllStringSubmatch(read(t, file), -1) {
				if release := match[1] + match[2]; !slices.Contains(strings.Fields(lock), release) {
					t.Errorf("%s lacks %s of %s: run 'make locks'", name, release, file)
				}
			}
		}
	}
}

// captures returns the first group of each match in a file. It fails the test if nothing matches.
func captures(t *testing.T, file, pattern string) []string {
	t.Helper()
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(read(t, file), -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("nothing in %s matches %s", file, pattern)
	}
	return found
}
