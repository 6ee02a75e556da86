// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"time"

	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// rigged adapts a test cluster to runner.Cluster.
type rigged struct{ rig *testcluster.Rig }

// Nodes implements runner.Cluster.
func (r rigged) Nodes() (nodes []runner.Node) {
	for _, n := range r.rig.Nodes()[:r.rig.Size()] {
		node := runner.Node{Name: n.Name, Client: n.Client}
		if r.rig.Previous == "" { // an older version may lack the HTTP API
			node.API = n.HTTP
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// Metric implements runner.Cluster.
func (r rigged) Metric(ctx context.Context, i int, name string) (float64, error) {
	value, err := r.rig.Metric(ctx, i, name)
	if err != nil && !r.rig.Running(i) {
		err = cmp.Or(r.rig.Explain(i), err)
	}
	return value, err
}

// Ready implements runner.Cluster. While it waits, it restarts nodes that exit because of an
// earlier disk fault.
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
