// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/snapshot"
)

// RecoverArchiveCommand returns the "hawser recover archive" command.
func RecoverArchiveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "archive", Usage: "write an archive of a stopped node's data, without the cluster", ArgsUsage: "FILE",
		Description: `Use this command if a node's data directory contains data that the cluster has
lost, or is all that remains of the cluster. The directory is not changed. The archive
contains everything up to the last entry of the node's log, including entries that the
node did not know to be committed. If the log is damaged, the archive contains the
entries before the damage, and the exit code is 15. The command needs temporary space
next to FILE for a copy of the directory.

"hawser snapshot diff" shows what is missing from an archive of the cluster. "hawser
snapshot restore" restores individual agents from FILE, or the whole archive into a new
cluster.

Examples:
   hawser recover archive n1.hawser --data-dir /var/lib/hawser/n1
   hawser snapshot save now.hawser --all-namespaces
   hawser snapshot diff now.hawser n1.hawser
   hawser snapshot restore n1.hawser --agent researcher-7`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagDataDir, Usage: "the stopped node's data directory `DIR`"},
			&cli.BoolFlag{Name: cmdutil.FlagForce, Usage: "replace FILE if it exists"},
		}, cmdutil.EncryptionFlags("opens the directory, and encrypts the archive")...),
		Action: func(c *cli.Context) (err error) {
			if c.String(cmdutil.FlagDataDir) == "" {
				return cmdutil.UsageErrorf("--%s is required: specify the data directory to read", cmdutil.FlagDataDir)
			}
			file := c.Args().First()
			if err := cmdutil.CheckOutputPath(file, c.Bool(cmdutil.FlagForce)); err != nil {
				return err
			}
			job, err := newSaveJob(env, c)
			if err != nil {
				return err
			}
			node, err := recovery.Open(c.Context, disk.OS, c.String(cmdutil.FlagDataDir), filepath.Dir(file), job.Secrets, nil)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, node.Close()) }()
			saved, err := job.run(c.Context, stoppedNode{node})
			if err != nil {
				return err
			}
			if err := printSaved(env, c, saved); err != nil || node.Damage == nil {
				return err
			}
			return fmt.Errorf("the archive is missing the log entries after entry %d of node %s: %w", node.Last, node.ID, node.Damage)
		},
	}
}

// stoppedNode exports an archive from the data directory of a stopped node.
type stoppedNode struct{ node *recovery.Node }

// ExportAll implements backupclient.Exporter.
func (s stoppedNode) ExportAll(
	ctx context.Context, namespace, prefix string, start func(client.ExportStart) error, items func([][]byte) error, _ ...client.ReadOption,
) error {
	view, err := s.node.Machine.View()
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }()
	agents, err := view.CountAgents(ctx, namespace, prefix)
	if err != nil {
		return err
	}
	access, err := view.ExportAccess() // "recover archive" always exports all namespaces, so it includes access data
	if err != nil {
		return err
	}
	info := view.Info()
	if err := start(client.ExportStart{
		Generation: info.Generation, Revision: info.Revision, Time: info.Time, Cluster: info.ClusterID[:], Agents: agents,
		Committed: cmp.Or(s.node.Committed, s.node.Last), Last: s.node.Last, Work: view.HasWork(),
		Access: !access.IsZero(), Continues: info.Continues[:],
	}); err != nil {
		return err
	}
	add := func(item snapshot.Item) error { return items([][]byte{snapshot.AppendItem(nil, item)}) }
	if err := access.Each(add); err != nil {
		return err
	}
	return view.ExportAll(ctx, namespace, prefix, add)
}
