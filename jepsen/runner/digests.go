// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/check"
)

// digests waits until every node has compared its state digest with the leader's, up to the current
// log index. The digest covers the versions of agents and all other state, such as locks, inboxes,
// journals and transactions. A node whose digest differs refuses writes, reports the mismatch, and
// exits.
func (t *Trial) digests(ctx context.Context) (check.Verdict, error) {
	v := check.Verdict{Name: "digests are equal"}
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	conn, err := t.Dial()
	if err != nil {
		return v, err
	}
	defer func() { _ = conn.Close() }()
	newest, err := t.highest(ctx, "hawser_applied_index")
	if err != nil {
		return v, err
	}
	// Each check records the current digest, and compares the digest that the previous check
	// recorded.
	for range 2 {
		if err := t.awaitCheck(ctx, conn, newest); err != nil {
			return v, &ShownError{What: "the digests of the nodes", Err: err}
		}
		if newest, err = t.highest(ctx, "hawser_audited_index"); err != nil {
			return v, err
		}
		newest++
	}
	for i, node := range t.Cluster.Nodes() {
		v.Checked++
		switch differs, err := t.Cluster.Metric(ctx, i, "hawser_replicas_differ"); {
		case err != nil:
			return v, err
		case differs != 0:
			v.Violations = append(v.Violations, fmt.Sprintf("node %s has found that replicas differ; see its log", node.Name))
		}
	}
	return v, nil
}

// awaitCheck waits until all nodes have applied a digest check at or after index. It keeps saving,
// so that there are changes to compare.
func (t *Trial) awaitCheck(ctx context.Context, conn *client.Client, index uint64) error {
	for {
		if _, err := conn.Agent("end").Save(ctx, []byte("and of the digests"), client.Overwrite()); err != nil {
			return err
		}
		behind := ""
		for i, node := range t.Cluster.Nodes() {
			at, err := t.Cluster.Metric(ctx, i, "hawser_audited_index")
			if err != nil {
				return err
			}
			if uint64(at) < index {
				behind = fmt.Sprintf("node %s has compared its state up to entry %d, and not yet up to %d", node.Name, uint64(at), index)
				break
			}
		}
		if behind == "" {
			return nil
		}
		if !async.Sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("%s: %w", behind, ctx.Err())
		}
	}
}

// highest returns the max value of a log index metric across all nodes.
func (t *Trial) highest(ctx context.Context, metric string) (newest uint64, err error) {
	for i := range t.Cluster.Nodes() {
		at, err := t.Cluster.Metric(ctx, i, metric)
		if err != nil {
			return 0, err
		}
		newest = max(newest, uint64(at))
	}
	return newest, nil
}

// Metric asks the node at an HTTP address for one of its metrics.
func Metric(ctx context.Context, c *http.Client, address, name string) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	return localcluster.Metric(ctx, c, address, name)
}
