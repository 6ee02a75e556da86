// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/layout"
)

// purges implements the field Purges of [backup.Config].
func (n *Node) purges(ctx context.Context) (backup.Purges, error) {
	view, err := n.linearizableView(ctx)
	return threadPurges{view}, err
}

// threadPurges extends the purge of a thread to the thread's agents that exist only in backups, such
// as expired events. No client can list those agents.
type threadPurges struct{ *fsm.View }

// Purged implements [backup.Purges].
func (p threadPurges) Purged(agent hawser.AgentID, at hawser.Revision) (bool, error) {
	if isPurged, err := p.View.Purged(agent, at); err != nil || isPurged {
		return isPurged, err
	}
	for _, root := range layout.RootsOf(agent.Name) {
		isPurged, err := p.View.Purged(hawser.AgentID{Namespace: agent.Namespace, Name: root}, at)
		if err != nil {
			return false, err
		}
		if isPurged {
			isStored, err := p.IsStored(agent)
			return err == nil && !isStored, err
		}
	}
	return false, nil
}

// backupLocation implements the field BackupLocation of the service's backend.
func (n *Node) backupLocation(ctx context.Context) (*hawserv1.BackupLocationResponse, error) {
	to := n.cfg.Backup.To
	if to == nil {
		return &hawserv1.BackupLocationResponse{}, nil
	}
	l, err := backupstore.ListAll(ctx, to, "", time.Time{})
	if err != nil {
		return nil, &hawser.Error{Code: hawser.CodeRefused, Op: "list backups", Key: to.String(), Err: err}
	}
	own := backupstore.ClusterOf(n.machine.Info().ClusterID)
	others := slices.DeleteFunc(l.Clusters(), func(cluster string) bool { return cluster == own })
	return &hawserv1.BackupLocationResponse{Location: to.String(), OtherClusters: others}, nil
}
