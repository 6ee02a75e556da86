// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/backupstore"
)

// Separate gives a new ID to a cluster whose data directory is a copy, so that its backups begin a new
// history. The data, the generation and the idempotency keys stay the same. The node must be the
// cluster's only node, be ready, and have no clients yet.
func (n *Node) Separate(ctx context.Context) error {
	before := datadir.ClusterID(n.machine.Info().ClusterID)
	id, err := datadir.NewClusterID(time.Now(), before, before.HasSafeDefaults())
	if err != nil {
		return err
	}
	result, err := n.proposer.Submit(ctx, &fsm.Separate{Cluster: id, NodeCluster: n.dir.Node().State().ClusterID})
	if err := errors.Join(err, result.Err); err != nil {
		return err
	}
	n.log.Info("the cluster has a new id, so its backups begin a new history", "cluster", id.String(), "previous", before.String())
	return nil
}

// HasForeignBackup reports whether another copy of the node's data directory wrote the cluster's newest
// backup. That backup then contains changes that the node lacks, or is older than the directory. created is
// the directory's creation time, or zero if that is unknown. The node must be ready, and be the cluster's
// only node.
func (n *Node) HasForeignBackup(ctx context.Context, created time.Time) (bool, error) {
	if n.cfg.Backup.To == nil {
		return false, nil
	}
	info := n.machine.Info()
	var newest backupstore.Backup
	done := make(chan error, 1)
	n.tasks.Go(func(context.Context) { // a read from a hung network drive ignores ctx
		var err error
		newest, err = n.newestBackup(ctx, backupstore.ClusterOf(info.ClusterID))
		done <- err
	})
	select {
	case err := <-done:
		if err != nil || newest.Name == "" {
			return false, err
		}
		return newest.Header.Revision > info.Revision || newest.Time().Before(created), nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// newestBackup returns the newest backup of a cluster, or the zero Backup if there is none.
func (n *Node) newestBackup(ctx context.Context, cluster string) (backupstore.Backup, error) {
	to := n.cfg.Backup.To
	secrets, err := n.cfg.backupKey().Read(ctx)
	if err != nil {
		return backupstore.Backup{}, err
	}
	l, err := backupstore.ListAll(ctx, to, "", time.Time{})
	if err != nil {
		return backupstore.Backup{}, err
	}
	lines := backupstore.ReadLines(ctx, to, l.Of(cluster), secrets)
	if len(lines) == 0 {
		return backupstore.Backup{}, nil
	}
	return lines[0].Newest, lines.Failure()
}

// AllowBackups ends the delay that the field Deferred of [Backup] requests.
func (n *Node) AllowBackups() { n.areBackupsAllowed.Store(true) }

// defersBackups reports whether the node still waits for [Node.AllowBackups].
func (n *Node) defersBackups() bool { return n.cfg.Backup.Deferred && !n.areBackupsAllowed.Load() }
