// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// upgrades reports whether the run needs a released executable and -previous did not name one.
func (o *options) upgrades() bool {
	return o.plan.Previous == "" && o.mutants == "" && !o.liveness && (o.soakDuration > 0 || slices.Contains(o.plan.Faults, "upgrade"))
}

// buildReleased builds the previous release's executable from this checkout's git history.
func buildReleased(ctx context.Context, dir string) (program string, err error) {
	sources, archive := filepath.Join(dir, "released"), filepath.Join(dir, "released.tar")
	program = filepath.Join(dir, "hawser-previous")
	if err := os.Mkdir(sources, 0o700); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(sources), os.RemoveAll(archive)) }()
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("the released program must be built inside the repository: %w", err)
	}
	top := strings.TrimSpace(string(root))
	previous, err := os.ReadFile(filepath.Join(top, ".ci", "previous-release"))
	if err != nil {
		return "", fmt.Errorf("read the commit of the previous release: %w", err)
	}
	commit := strings.TrimSpace(string(previous))
	if out, err := exec.CommandContext(ctx, "git", "-C", top, "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		return "", fmt.Errorf("this checkout lacks the released commit %s (%w: %s): fetch the whole history with \"git fetch --unshallow\", or name an executable of it with -previous",
			commit, err, out)
	}
	if out, err := exec.CommandContext(ctx, "tar", "-xf", archive, "-C", sources).CombinedOutput(); err != nil {
		return "", fmt.Errorf("unpack the released sources: %w: %s", err, out)
	}
	build := exec.CommandContext(ctx, "go", "build", "-o", program, "./cmd/hawser")
	build.Dir = sources
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the released program: %w: %s", err, out)
	}
	return program, nil
}
