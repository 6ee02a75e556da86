// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// checkRestorable predicts whether a save to any of the targets would fail, and returns that error.
// A restore calls it before the first save. A dry run therefore fails like the real run, and a
// group of agents is not restored partially. Checks that the caller lacks permission for are
// skipped.
func checkRestorable(c *cli.Context, conn *client.Client, targets []target) error {
	if len(targets) == 0 {
		return nil
	}
	for _, to := range targets {
		if to.wasOwned {
			if err := checkOwner(c, conn, to); err != nil {
				return err
			}
		}
	}
	if err := checkPermissions(c, conn, targets); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
	defer cancel()
	status, _ := conn.Cluster().Status(ctx)
	for _, cond := range status.Conditions {
		if cond.Name == "storage-full" {
			return &hawser.Error{Code: hawser.CodeStorageFull, Op: "restore", Msg: cond.Text}
		}
	}
	limits, _ := conn.Cluster().Limits(ctx)
	for _, l := range limits {
		if l.Namespace == targets[0].id.Namespace && !l.Counting {
			return checkQuota(l, targets)
		}
	}
	return nil
}

// checkOwner rejects a target that currently has an owner, unless --force is set.
func checkOwner(c *cli.Context, conn *client.Client, to target) error {
	if c.Bool(cmdutil.FlagForce) {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
	defer cancel()
	info, err := conn.Agent(to.id.Name).Show(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	if info.Owner == "" {
		return nil
	}
	return cmdutil.WithHint(&hawser.FencedError{Agent: to.id, Epoch: info.Epoch, Owner: info.Owner},
		"stop the owner, or add --%s to end its claim; the next owner resumes from the restored version", cmdutil.FlagForce)
}

// checkPermissions rejects targets that the caller may not save to.
func checkPermissions(c *cli.Context, conn *client.Client, targets []target) error {
	for _, to := range targets {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
		x, _ := conn.Access().Explain(ctx, "", "save", to.id.Name)
		cancel()
		if !x.Enforced {
			break
		}
		if !x.Allowed {
			return hawser.Errorf(hawser.CodePermissionDenied, "restore", to.id.String(), "%s needs the role %s for this agent", x.Identity, x.Needed)
		}
	}
	return nil
}

// checkQuota returns an error if restoring the given agents would exceed a quota of their
// namespace. For the quota on bytes, it checks only that the quota is not yet used up, because the
// stored size of a version is unknown until it is saved.
func checkQuota(l client.Limited, targets []target) error {
	created := uint64(0)
	for _, to := range targets {
		if to.head == 0 {
			created++
		}
	}
	for _, limit := range []struct {
		what              string
		used, adds, quota uint64
	}{
		{"agents", l.Used.Agents, created, l.Limits.Agents},
		{"versions", l.Used.Versions, uint64(len(targets)), l.Limits.Versions},
		{"bytes", l.Used.Bytes, 1, l.Limits.Bytes},
	} {
		if limit.quota != 0 && limit.adds != 0 && limit.used+limit.adds > limit.quota {
			return hawser.Errorf(hawser.CodeStorageFull, "restore", "",
				"namespace %q uses %d %s of its limit of %d, and the restore needs more; remove data, or raise the limit with \"hawser limits set\"",
				l.Namespace, limit.used, limit.what, limit.quota)
		}
	}
	return nil
}
