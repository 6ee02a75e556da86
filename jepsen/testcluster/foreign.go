// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// startForeign starts a foreign single-node cluster, whose address clients have among their
// endpoints. It simulates a machine that has taken over the address of a former node.
func (r *Cluster) startForeign(ctx context.Context, cfg Config, args []string) error {
	dir := filepath.Join(cfg.Dir, "stranger")
	nodes, err := localcluster.PlanFree(dir, 1)
	if err != nil {
		return err
	}
	secret := filepath.Join(cfg.Dir, "stranger-secret")
	if err := r.command(ctx, "secret", "generate", "-f", secret); err != nil {
		return err
	}
	r.foreign = localcluster.NewCluster(localcluster.Config{Path: cfg.Program, Nodes: nodes, SecretFile: secret, Args: args})
	return r.foreign.StartAll()
}

// ForeignNode returns the client address of the foreign cluster's node.
func (r *Cluster) ForeignNode() string { return r.foreign.Endpoints()[0] }

// stopForeign stops the foreign cluster. No fault targets it, so it must still be running.
func (r *Cluster) stopForeign(ctx context.Context) error {
	if r.foreign == nil || r.foreign.Process(0) == nil {
		return nil
	}
	var ended error
	if !r.foreign.Process(0).Running() {
		ended = errors.New("the node of the other cluster exited unexpectedly; see " + r.foreign.Nodes()[0].Log)
	}
	return errors.Join(ended, r.foreign.StopAll(ctx))
}
