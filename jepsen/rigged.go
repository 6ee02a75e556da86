// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"time"

	"github.com/hawserdb/hawser/jepsen/rig"
	"github.com/hawserdb/hawser/jepsen/trial"
)

// rigged is a rig as a trial.Cluster.
type rigged struct{ rig *rig.Rig }

// Nodes implements trial.Cluster.
func (r rigged) Nodes() (nodes []trial.Node) {
	for _, n := range r.rig.Nodes()[:r.rig.Size()] {
		node := trial.Node{Name: n.Name, Client: n.Client}
		if r.rig.Previous == "" { // which does not have the API
			node.API = n.HTTP
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// Metric implements trial.Cluster.
func (r rigged) Metric(ctx context.Context, i int, name string) (float64, error) {
	value, err := r.rig.Metric(ctx, i, name)
	if err != nil && !r.rig.Running(i) {
		err = cmp.Or(r.rig.Explain(i), err)
	}
	return value, err
}

// Ready implements trial.Cluster. Nodes that end themselves meanwhile,
// because of what their disks did before, are started again.
func (r rigged) Ready(ctx context.Context) error {
	for {
		if err := r.rig.Revive(); err != nil {
			return err
		}
		waiting, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := r.rig.ReadyAll(waiting)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}
