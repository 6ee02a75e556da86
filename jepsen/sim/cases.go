// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// savedCase is one command of a file of saved cases.
type savedCase struct {
	line    int
	options *options
}

// parseCases parses a file of saved cases. Each line is a command of the simulator, a comment that
// begins with #, or empty.
func parseCases(text string) ([]savedCase, error) {
	var cases []savedCase
	for i, line := range strings.Split(text, "\n") {
		args := strings.Fields(strings.TrimPrefix(line, commandName))
		if len(args) == 0 || strings.HasPrefix(args[0], "#") {
			continue
		}
		o, err := parse(args)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		if !o.isScripted || !slices.Contains(args, "-seed") {
			return nil, fmt.Errorf("line %d: a case needs -seed, and -faults with times such as cut-leader@5s+3s", i+1)
		}
		cases = append(cases, savedCase{line: i + 1, options: o})
	}
	if len(cases) == 0 {
		return nil, errors.New("the file has no cases")
	}
	return cases, nil
}

// runCases runs the saved cases of a file, and stops at the first failure.
func runCases(ctx context.Context, file string, run runFunc, out io.Writer) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	cases, err := parseCases(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	for _, c := range cases {
		printf(out, "== %s:%d", file, c.line)
		if err := explore(ctx, c.options, run, out); err != nil {
			return fmt.Errorf("%s:%d: %w", file, c.line, err)
		}
	}
	return nil
}
