// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/rig"
)

// digests waits until every node has compared the digest of all that it has done,
// up to where the cluster is now, with that of the leader: of the versions of agents
// and of all else that it keeps, such as locks, inboxes, journals and transactions.
// A node whose digest is another one refuses writes, says so, and ends.
func (r *run) digests(ctx context.Context) (check.Verdict, error) {
	v := check.Verdict{Name: "digests are equal"}
	ctx, cancel := context.WithTimeout(ctx, recoverTime)
	defer cancel()
	conn, err := r.rig.Dial(client.Config{})
	if err != nil {
		return v, err
	}
	defer func() { _ = conn.Close() }()
	newest, err := r.highest(ctx, "hawser_applied_index")
	if err != nil {
		return v, err
	}
	// An audit notes the digest of now, and compares the one that the audit before has noted.
	for range 2 {
		if err := r.audited(ctx, conn, newest); err != nil {
			return v, &rig.ShownError{What: "the digests of the nodes", Err: err}
		}
		if newest, err = r.highest(ctx, "hawser_audited_index"); err != nil {
			return v, err
		}
		newest++
	}
	for i, node := range r.rig.Nodes()[:r.rig.Size()] {
		v.Checked++
		switch differs, err := r.rig.Metric(ctx, i, "hawser_replicas_differ"); {
		case err != nil:
			return v, err
		case differs != "0":
			v.Violations = append(v.Violations, fmt.Sprintf("node %s has found that replicas differ; see its log, %s", node.Name, node.Log))
		}
	}
	return v, nil
}

// audited saves, so that there is something to compare, until all nodes have applied
// an audit after a log index.
func (r *run) audited(ctx context.Context, conn *client.Client, index uint64) error {
	for {
		if _, err := conn.Agent("end").Save(ctx, []byte("and of the digests"), client.Overwrite()); err != nil {
			return err
		}
		behind := ""
		for i, node := range r.rig.Nodes()[:r.rig.Size()] {
			switch at, err := r.index(ctx, i, "hawser_audited_index"); {
			case err != nil:
				return err
			case at < index:
				behind = fmt.Sprintf("node %s has compared its state up to entry %d, and not yet up to %d", node.Name, at, index)
			}
		}
		if behind == "" {
			return nil
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", behind, ctx.Err())
		}
	}
}

// highest returns the highest log index that a node says of itself under a name.
func (r *run) highest(ctx context.Context, metric string) (newest uint64, err error) {
	for i := range r.rig.Size() {
		at, err := r.index(ctx, i, metric)
		if err != nil {
			return 0, err
		}
		newest = max(newest, at)
	}
	return newest, nil
}

func (r *run) index(ctx context.Context, i int, metric string) (uint64, error) {
	text, err := r.rig.Metric(ctx, i, metric)
	if err != nil && !r.rig.Running(i) {
		return 0, r.rig.Explain(i)
	}
	if err != nil {
		return 0, err
	}
	value, err := strconv.ParseFloat(text, 64) // as Prometheus has it
	return uint64(value), err
}
