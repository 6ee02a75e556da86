// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package mutant builds programs with one defect each, of a kind that has lost
// people's data elsewhere. A harness that does not find them would not find ours.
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

// Build builds the program with the defect into dir, from the module's root. It
// changes no file: the compiler is told to read another one.
func (m Mutant) Build(ctx context.Context, root, dir string) (program string, err error) {
	overlay, err := m.Overlay(root, dir)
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
	overlay, err := m.Overlay(root, dir)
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

// Overlay writes what tells the compiler to read the file with the defect, and returns
// where. A text that is not there exactly once is an error, so that no mutant is without
// its defect.
func (m Mutant) Overlay(root, dir string) (string, error) {
	file := filepath.Join(root, m.File)
	source, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("mutant %s: %w", m.Name, err)
	}
	text := string(source)
	for i := 0; i+1 < len(m.Change); i += 2 {
		if n := strings.Count(text, m.Change[i]); n != 1 {
			return "", fmt.Errorf("mutant %s: %s has %d times, and not once: %s", m.Name, m.File, n, m.Change[i])
		}
		text = strings.Replace(text, m.Change[i], m.Change[i+1], 1)
	}
	changed := filepath.Join(dir, m.Name+".go")
	overlay := filepath.Join(dir, m.Name+".json")
	list, err := json.Marshal(map[string]map[string]string{"Replace": {file: changed}})
	if err != nil {
		return "", err
	}
	for name, content := range map[string][]byte{changed: []byte(text), overlay: list} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			return "", err
		}
	}
	return overlay, nil
}
