// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package mutant builds programs with one defect each, of a kind that has lost people's data
// elsewhere. A harness that does not find them would miss real bugs too.
package mutant

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// Mutant is a defect: a text of a file that stands for another one.
type Mutant struct {
	Name string
	// Defect is what is wrong, in words.
	Defect string
	File   string
	// Change is what stands there and what stands there instead, by turns.
	Change []string
	// By are those who are to find it: names of checkers, [Ended], or a part of what a
	// run says that the cluster has shown. What others find proves nothing.
	By []string
	// Test is a Go test in the folder of File that fails with the defect, instead of a
	// run: for what no client can see, or only in a moment that never comes.
	Test string
	// Faults are those that are injected to find it, Workloads those that run; none of
	// them is all.
	Faults, Workloads []string
}

// Ended is a node that ends by itself and that no fault explains.
const Ended = "the end of a node"

// Root returns the directory of the module, in which the files of mutants are.
func Root(ctx context.Context) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/hawserdb/hawser").Output()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}

// Build builds the program with the defect into dir, from the module's root. It
// changes no file: the compiler is told to read another one.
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

// Fails runs the mutant's test, and reports whether it fails with the defect. That it
// does without, or cannot be built, is an error.
func (m Mutant) Fails(ctx context.Context, root, dir string) (bool, error) {
	overlay, err := m.overlay(root, dir)
	if err != nil {
		return false, err
	}
	test := func(flags ...string) (string, error) {
		args := append([]string{"test", "-run", "^" + m.Test + "$", "-v"}, flags...)
		run := exec.CommandContext(ctx, "go", append(args, "./"+path.Dir(m.File))...)
		run.Dir = root
		out, err := run.CombinedOutput()
		return string(out), err
	}
	out, err := test()
	if err == nil && !strings.Contains(out, "--- PASS: "+m.Test) {
		err = errors.New("it was not run")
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

// overlay writes what tells the compiler to read the file with the defect, and returns where.
func (m Mutant) overlay(root, dir string) (string, error) {
	_, changed, err := m.texts(root)
	if err != nil {
		return "", err
	}
	return writeOverlay(root, filepath.Join(dir, m.Name), map[string]string{m.File: changed})
}

// texts returns the mutant's file without and with the defect. A text that is not there exactly once
// is an error, so that no mutant is without its defect.
func (m Mutant) texts(root string) (sound, changed string, err error) {
	source, err := os.ReadFile(filepath.Join(root, m.File))
	if err != nil {
		return "", "", fmt.Errorf("mutant %s: %w", m.Name, err)
	}
	changed = string(source)
	for i := 0; i+1 < len(m.Change); i += 2 {
		if n := strings.Count(changed, m.Change[i]); n != 1 {
			return "", "", fmt.Errorf("mutant %s: %s has %d times, and not once: %s", m.Name, m.File, n, m.Change[i])
		}
		changed = strings.Replace(changed, m.Change[i], m.Change[i+1], 1)
	}
	return string(source), changed, nil
}

// writeOverlay writes texts that take the place of files of the module, under names that begin with
// prefix. It returns the argument of the go command's -overlay.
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
