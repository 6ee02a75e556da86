// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// strangers checks that no client wrote to the foreign cluster, even when its own cluster failed.
// Some clients have a node of the foreign cluster in their endpoint lists.
func (r *run) strangers(ctx context.Context) (check.Verdict, error) {
	v := check.Verdict{Name: "clients stay with their cluster"}
	for i := range r.trial.Workloads {
		for turn := range r.Clients {
			if _, know := r.trial.Member(i, turn); slices.Contains(know, r.rig.Stranger()) {
				v.Checked++
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, runner.RecoverTime)
	defer cancel()
	conn, err := workload.DialNode(r.trial.Site, r.rig.Stranger())
	if err != nil {
		return v, err
	}
	defer func() { _ = conn.Close() }()
	status, err := conn.Cluster().Status(ctx)
	if err != nil {
		return v, fmt.Errorf("status of the other cluster: %w", err)
	}
	for batch, err := range conn.Watch(ctx, client.After(hawser.Cursor{Generation: status.Generation})) {
		if err != nil {
			return v, fmt.Errorf("events of the other cluster: %w", err)
		}
		for _, e := range batch.Events {
			if !e.Name.IsZero() && len(v.Violations) < mostEvents {
				v.Violations = append(v.Violations, fmt.Sprintf("%s of %s at the other cluster", e.Kind, e.Name))
			}
		}
		if batch.Cursor.Revision >= status.Revision {
			break
		}
	}
	return v, nil
}

// mostEvents is the max number of the foreign cluster's events that a verdict lists.
const mostEvents = 10
