// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package mutant builds programs with one defect each, of a kind that has caused data loss in other
// systems. A harness that does not find them would miss real bugs too.
package mutant

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Mutant is a defect, expressed as text replacements in source files.
type Mutant struct {
	Name string
	// Defect describes the defect.
	Defect string
	File   string
	// Change lists pairs of original text and replacement.
	Change []string
	// Also lists the changes to other files, which remove further safeguards against the defect.
	Also []Edit
	// By lists the expected detectors: names of checkers, [Ended], or a substring of a failure seen
	// in the cluster's behavior. Findings by other detectors do not count.
	By []string
	// Test names a Go test that must fail with the defect. It replaces a run for defects that clients
	// cannot see, or that need a timing that runs never hit. Package is the test's directory, if that is
	// not the directory of File.
	Test, Package string
	// Faults and Workloads select the faults and workloads that expose the defect. An empty Faults
	// selects all faults. See [Mutant.ExposingWorkloads] for an empty Workloads.
	Faults, Workloads []string
}

// Edit lists pairs of original text and replacement in one source file.
type Edit struct {
	File   string
	Change []string
}

// ExposingWorkloads returns m.Workloads, or else the workloads among known whose checkers must
// detect m. Other workloads would only take CPU time from them, and hide m on a busy machine.
func (m Mutant) ExposingWorkloads(known []string) []string {
	named := slices.DeleteFunc(slices.Clone(known), func(name string) bool { return !slices.Contains(m.By, name) })
	switch {
	case len(m.Workloads) > 0:
		return m.Workloads
	case len(named) > 0:
		return named
	case slices.Contains(m.By, "fencing"):
		return []string{"claims", "pools"}
	}
	return []string{"register"}
}

func (m Mutant) edits() []Edit { return append([]Edit{{m.File, m.Change}}, m.Also...) }

func (m Mutant) testDir() string { return cmp.Or(m.Package, path.Dir(m.File)) }

// Ended is the detector name for a node exit that no fault explains.
const Ended = "a node's exit"

// Root returns the module's root directory, to which the mutants' files are relative.
func Root(ctx context.Context) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/hawserdb/hawser").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}

// Build builds the program with the defect into dir, from the module's root. It uses an overlay,
// and modifies no source file.
func (m Mutant) Build(ctx context.Context, root, dir string) (program string, err error) {
	overlay, err := m.overlay(root, dir)
	if err != nil {
		return "", err
	}
	program = filepath.Join(dir, "hawser-"+m.Name)
	build := exec.CommandContext(ctx, "go", "build", "-overlay", overlay, "-o", program, "./cmd/hawser")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("mutant %s: %w\n%s", m.Name, err, out)
	}
	return program, nil
}

// Fails runs the mutant's test, and reports whether it fails with the defect. It returns an error
// if the test fails without the defect, or does not build.
func (m Mutant) Fails(ctx context.Context, root, dir string) (bool, error) {
	overlay, err := m.overlay(root, dir)
	if err != nil {
		return false, err
	}
	test := func(flags ...string) (string, error) {
		args := append([]string{"test", "-run", "^" + m.Test + "$", "-v"}, flags...)
		run := exec.CommandContext(ctx, "go", append(args, "./"+m.testDir())...)
		run.Dir = root
		out, err := run.CombinedOutput()
		return string(out), err
	}
	out, err := test()
	if err == nil && !strings.Contains(out, "--- PASS: "+m.Test) {
		err = errors.New("the test did not run")
	}
	if err != nil {
		return false, fmt.Errorf("mutant %s: %s without the defect: %w\n%s", m.Name, m.Test, err, out)
	}
	out, err = test("-overlay", overlay)
	if err != nil && strings.Contains(out, "[build failed]") {
		return false, fmt.Errorf("mutant %s: %w\n%s", m.Name, err, out)
	}
	return err != nil, nil
}

// overlay writes a build overlay that contains the defect, and returns its path.
func (m Mutant) overlay(root, dir string) (string, error) {
	texts := map[string]string{}
	for _, e := range m.edits() {
		_, changed, err := e.texts(root)
		if err != nil {
			return "", fmt.Errorf("mutant %s: %w", m.Name, err)
		}
		texts[e.File] = changed
	}
	return writeOverlay(root, filepath.Join(dir, m.Name), texts)
}

// texts returns the file without and with the defect. It fails unless each original text occurs
// exactly once, so that no mutant silently lacks its defect.
func (e Edit) texts(root string) (sound, changed string, err error) {
	source, err := os.ReadFile(filepath.Join(root, e.File))
	if err != nil {
		return "", "", err
	}
	changed = string(source)
	for i := 0; i+1 < len(e.Change); i += 2 {
		if n := strings.Count(changed, e.Change[i]); n != 1 {
			return "", "", fmt.Errorf("%s has %d matches, expected one: %s", e.File, n, e.Change[i])
		}
		changed = strings.Replace(changed, e.Change[i], e.Change[i+1], 1)
	}
	return string(source), changed, nil
}

// writeOverlay writes replacements for files of the module, under names that begin with prefix. It
// returns the argument for the go command's -overlay.
func writeOverlay(root, prefix string, texts map[string]string) (string, error) {
	replace := map[string]string{}
	for file, text := range texts {
		changed := prefix + "-" + strings.ReplaceAll(file, "/", "-")
		if err := os.WriteFile(changed, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[filepath.Join(root, file)] = changed
	}
	list, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	return prefix + ".json", os.WriteFile(prefix+".json", list, 0o600)
}
