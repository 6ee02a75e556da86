// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package known reads the project's list of known failures, jepsen/known_failures.txt. The header of
// that file describes its format.
package known

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Variable is the environment variable that selects another list.
const Variable = "TEST_KNOWN_FAILURES"

// Sim is the subject of the checkers that the simulator and jepsen share.
const Sim = "sim"

// Failure is one line of the list.
type Failure struct {
	Name, Check string
	// Needs lists the facts that a violation of Check must have to be this failure.
	Needs []string
}

// List holds the known failures of one subject. The nil List excuses nothing.
type List []Failure

// Load returns a subject's failures from the file that [Variable] names. If the variable is empty, Load
// reads the list of the checkout that contains the working directory.
func Load(subject string) (List, error) {
	path, err := find()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the known failures: %w", err)
	}
	var list List
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		fields := strings.SplitN(line, "|", 5)
		for k := range fields {
			fields[k] = strings.TrimSpace(fields[k])
		}
		if len(fields) != 5 || slices.Contains(fields[:3], "") {
			return nil, fmt.Errorf("%s:%d: expected name | subject | invariant/check | needs | description", path, i+1)
		}
		if fields[1] == subject {
			list = append(list, Failure{Name: fields[0], Check: fields[2], Needs: strings.Fields(fields[3])})
		}
	}
	return list, nil
}

// find returns the path of the list.
func find() (string, error) {
	if path := os.Getenv(Variable); path != "" {
		return path, nil
	}
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the known failures: %w", err)
	}
	for {
		path := filepath.Join(dir, "jepsen", "known_failures.txt")
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return path, nil // Load reports any other error
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("cannot find jepsen/known_failures.txt: run this program in a checkout of Hawser, or set %s", Variable)
		}
		dir = filepath.Dir(dir)
	}
}

// Match returns the name of the failure that excuses a violation of check with the given facts, or ""
// if the violation is not known. If several failures match, Match prefers the failure with most needs.
func (l List) Match(check string, facts []string) (name string) {
	most := -1
	for _, f := range l {
		isMissing := func(need string) bool { return !slices.Contains(facts, need) }
		if f.Check == check && len(f.Needs) > most && !slices.ContainsFunc(f.Needs, isMissing) {
			name, most = f.Name, len(f.Needs)
		}
	}
	return name
}
