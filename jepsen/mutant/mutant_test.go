// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mutant

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Claim: each mutant's original text still occurs exactly once, so that a change to the product
// does not break its build. Building the mutants would take minutes.
func TestMutants_FindTheirText(t *testing.T) {
	names := map[string]bool{}
	for _, m := range append(All(), Simulated()...) {
		if names[m.Name] {
			t.Errorf("two mutants are called %s", m.Name)
		}
		names[m.Name] = true
		if (m.Test == "") == (len(m.By) == 0) {
			t.Errorf("mutant %s is to be found by %q and by the test %q: one of them it must be", m.Name, m.By, m.Test)
		}
		for _, e := range m.edits() {
			if _, _, err := e.texts(filepath.Join("..", "..")); err != nil {
				t.Errorf("mutant %s: %v", m.Name, err)
			}
		}
	}
}

// Claim: every expected detector exists, as a checker, a failure that a run can report, or a test.
// Otherwise the mutant could never be detected.
func TestMutants_FindersExist(t *testing.T) {
	reports := sources(t, "../*.go") + sources(t, "../check/*.go") + sources(t, "../nemesis/*.go") + sources(t, "../testcluster/*.go") +
		sources(t, "../runner/*.go") + sources(t, "../workload/*.go") + sources(t, "../sim/world/*.go")
	for _, m := range append(All(), Simulated()...) {
		for _, name := range m.By {
			if name != Ended && !strings.Contains(reports, name+`"`) {
				t.Errorf("mutant %s: nothing reports %q", m.Name, name)
			}
		}
		if m.Test != "" && !strings.Contains(sources(t, filepath.Join("..", "..", m.testDir(), "*_test.go")), "func "+m.Test+"(") {
			t.Errorf("mutant %s: there is no test %s in %s", m.Name, m.Test, m.testDir())
		}
	}
}

func sources(t *testing.T, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.FromSlash(pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("no files are %s: %v", pattern, err)
	}
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}

// Claim: graft adds a mutated copy of each changed function, a switch that selects the copy, and
// the imports and declarations that the copy needs.
func TestGraft(t *testing.T) {
	const sound = "package p\nimport \"os\"\nfunc (r *T) f(a int, _ bool, b ...int) int { return a }\nfunc g() {}\n"
	const changed = "package p\nimport (\"os\"; \"time\")\nvar v int\nfunc (r *T) f(a int, _ bool, b ...int) int { return v }\nfunc g() {}\n"
	got, err := graft(sound, sound, changed, "m", "Twin")
	for _, part := range []string{
		`import "time"`, "var v int", "func (r *T) fTwin(a int, _ bool, b ...int) int { return v }", "func g() {}",
		`== "m" { return r.fTwin(a, *new(bool), b...) }` + "\n return a }",
	} {
		if err != nil || strings.Count(got, part) != 1 {
			t.Errorf("%v\n%s\nwant once: %s", err, got, part)
		}
	}
	if _, err := graft(sound, sound, sound+"var v int\n", "m", "Twin"); err == nil {
		t.Error("a mutant without a switch is no error")
	}
}
