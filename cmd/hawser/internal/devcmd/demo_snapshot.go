// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

const demoArchive = "demo.hawser"

// hawser runs this program in the demo's directory, and returns its output. The process is killed when
// ctx ends.
func (d *demo) hawser(ctx context.Context, args ...string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Dir, cmd.Env = d.dir, nodeEnvironment(os.Environ())
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("hawser %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

func (d *demo) saveSnapshot(ctx context.Context) error {
	_, err := d.hawser(ctx, "snapshot", "save", demoArchive, "--endpoints", strings.Join(d.local.Endpoints(), ","), "--timeout", demoTimeout.String())
	return err
}

// inspectOffline shows the snapshot, and checks that it contains the agent and the transfer.
func (d *demo) inspectOffline(ctx context.Context) error {
	cmdutil.Notef(d.out, "saved a snapshot, and stopped all %d nodes\n", demoNodes)
	if err := d.show(ctx, d.agent.ID().Name, "snapshot", "inspect", demoArchive); err != nil {
		return err
	}
	return d.show(ctx, hawser.TxnCommitted.String(), "snapshot", "txn", "show", demoArchive, demoTransfer)
}

// show prints a command and its output, which must contain want.
func (d *demo) show(ctx context.Context, want string, args ...string) error {
	out, err := d.hawser(ctx, args...)
	if err != nil {
		return err
	}
	cmdutil.Notef(d.out, "\n$ hawser %s\n%s", strings.Join(args, " "), out)
	if !strings.Contains(out, want) {
		return fmt.Errorf("the snapshot lacks %q", want)
	}
	return nil
}
