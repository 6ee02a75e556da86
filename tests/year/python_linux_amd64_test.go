// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package year

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// startPythonShop starts shop.py, which runs until the test ends.
func startPythonShop(t *testing.T, c *cluster) shop {
	t.Helper()
	var urls []string
	for _, n := range c.Nodes() {
		urls = append(urls, "http://"+n.HTTP)
	}
	cmd := exec.CommandContext(t.Context(), *python, "-B", "shop.py", strconv.Itoa(*customers))
	cmd.Env = append(cmd.Environ(), "PYTHONPATH=../../sdk/python/src", "HAWSER_URL="+strings.Join(urls, ","))
	cmd.Stderr = t.Output()
	rounds, err := cmd.StdinPipe()
	cmdtest.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	cmdtest.NoError(t, err)
	cmdtest.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed the process

	lines := bufio.NewScanner(stdout)
	return func(ctx context.Context, round int) error {
		defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
		if _, err := fmt.Fprintln(rounds, round); err != nil {
			return fmt.Errorf("shop.py: %w", err)
		}
		var failures error
		for lines.Scan() {
			if lines.Text() == "done" {
				return failures
			}
			failures = errors.Join(failures, errors.New(lines.Text()))
		}
		return errors.Join(failures, errors.New("shop.py has ended"), lines.Err(), ctx.Err())
	}
}
