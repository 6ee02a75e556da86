// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var operatorCheckout = flag.String("operator.checkout", "../..", "the checkout with the Python package and the built TypeScript package of the owners")

// ownerTTL outlasts the pauses of a busy machine. The programs in the folder owners use it too.
const ownerTTL = 10 * time.Second

// owner is a program that adds 1 to an agent's state every second.
type owner struct {
	language string
	// isServed is set if the program serves the agent's prefix, so that it owns the agent only during a step.
	isServed bool
}

// mode returns the function that the program calls.
func (o owner) mode() string {
	if o.isServed {
		return "serve"
	}
	return "run"
}

// start runs the program until the test ends. target is the agent, or the prefix to serve. The channel
// is closed when the program has ended.
func (o owner) start(t *testing.T, c *cmdtest.Cluster, target, instance string) <-chan struct{} {
	t.Helper()
	checkout, err := filepath.Abs(*operatorCheckout)
	cmdtest.NoError(t, err)
	var run func() error
	switch o.language {
	case "go":
		conn := c.Dial(t, instance)
		run = func() error { return o.runGo(t.Context(), conn, target) }
	case "python":
		run = ownerProcess(t, c, checkout, instance, "python3", "owners/owner.py", o.mode(), target).Run
	default:
		entry := filepath.Join(checkout, "sdk/typescript/dist/src/index.js")
		run = ownerProcess(t, c, checkout, instance, "node", "owners/owner.mjs", entry, o.mode(), target).Run
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		t.Logf("%s has ended: %v", instance, run())
	}()
	t.Cleanup(func() { <-ended })
	return ended
}

func ownerProcess(t *testing.T, c *cmdtest.Cluster, checkout, instance, program string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append(os.Environ(), "HAWSER_URL=http://"+c.Nodes()[0].HTTP, "HAWSER_INSTANCE="+instance,
		"PYTHONPATH="+filepath.Join(checkout, "sdk/python/src"), "PYTHONDONTWRITEBYTECODE=1")
	cmd.Stderr = t.Output()
	cmd.WaitDelay = time.Second
	return cmd
}

func (o owner) runGo(ctx context.Context, conn *client.Client, target string) error {
	cfg := agent.Config[int]{TTL: ownerTTL, Grace: time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
	if o.isServed {
		return agent.Serve(ctx, conn, agent.Service[int]{Prefix: target, Config: cfg}, serveStep)
	}
	cfg.Name = target
	return agent.Run(ctx, conn, cfg, runStep)
}

func runStep(ctx context.Context, turn *agent.Turn[int]) error {
	waiting, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if _, err := turn.Message(waiting); err != nil && !errors.Is(waiting.Err(), context.DeadlineExceeded) {
		return err
	}
	*turn.State++
	return nil
}

func serveStep(ctx context.Context, turn *agent.Turn[int]) error {
	if !turn.Woke() {
		if _, err := turn.Message(ctx); err != nil {
			return err
		}
	}
	*turn.State++
	turn.SleepFor(time.Second)
	return nil
}
