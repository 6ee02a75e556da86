// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// startStranger starts a node that is a cluster of its own, as a machine that was given the
// address of a former node is. Clients have it in their lists.
func (r *Rig) startStranger(ctx context.Context, cfg Config, args []string) error {
	dir := filepath.Join(cfg.Dir, "stranger")
	nodes, err := localcluster.PlanFree(dir, 1)
	if err != nil {
		return err
	}
	secret := filepath.Join(cfg.Dir, "stranger-secret")
	if err := r.command(ctx, "secret", "generate", "-f", secret); err != nil {
		return err
	}
	r.stranger = localcluster.NewCluster(localcluster.Config{Path: cfg.Program, Nodes: nodes, SecretFile: secret, Args: args})
	return r.stranger.StartAll()
}

// Stranger returns the client address of the other cluster's node.
func (r *Rig) Stranger() string { return r.stranger.Endpoints()[0] }

// closeStranger ends the other cluster. Nothing is done to it, so it must run until then.
func (r *Rig) closeStranger(ctx context.Context) error {
	if r.stranger == nil || r.stranger.Process(0) == nil {
		return nil
	}
	var ended error
	if !r.stranger.Process(0).Running() {
		ended = errors.New("the node of the other cluster has ended by itself; see " + r.stranger.Nodes()[0].Log)
	}
	return errors.Join(ended, r.stranger.StopAll(ctx))
}
