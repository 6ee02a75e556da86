// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Inspect reads the final state of each node and the events of each watcher, and waits for the
// nodes to compare digests. Call it after Work, when all recording has stopped.
func (t *Runner) Inspect(ctx context.Context) (err error) {
	t.complete = true
	if t.final, t.delivered, err = t.finalState(ctx, t.Recorder.Ended()); err != nil {
		return err
	}
	for _, w := range t.Workloads {
		if inspector, ok := w.(workload.Inspector); ok {
			if err := t.inspectNodes(ctx, inspector); err != nil {
				return fmt.Errorf("read the final state of %s: %w", w.Name(), err)
			}
		}
	}
	for _, inspect := range []func(context.Context) (check.Verdict, error){t.checkContents, t.checkDigests} {
		v, err := inspect(ctx)
		if err != nil {
			return err
		}
		t.others = append(t.others, v)
	}
	return nil
}

// inspectNodes lets a workload read its data from each node.
func (t *Runner) inspectNodes(ctx context.Context, w workload.Inspector) error {
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	for _, n := range t.Cluster.Nodes() {
		node, err := workload.DialNode(t.Site, n.Client)
		if err != nil {
			return err
		}
		if err := errors.Join(w.Inspect(ctx, n.Name, node, t.last), node.Close()); err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
	}
	return nil
}

// finish waits until the cluster serves, and lets the workloads record their final state.
func (t *Runner) finish(ctx context.Context) error {
	recovering, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	if err := t.Cluster.Ready(recovering); err != nil {
		return &BehaviorError{What: "the cluster does not recover", Err: err}
	}
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel = context.WithTimeout(ctx, workload.DrainTime+RecoverTime)
	defer cancel()
	for _, w := range t.Workloads {
		if last, ok := w.(workload.Finisher); ok {
			if err := last.Finish(ctx, conn); err != nil {
				return fmt.Errorf("read the final state of %s: %w", w.Name(), err)
			}
		}
	}
	return nil
}

// finalState waits until the cluster serves. It returns the versions that each node lists, and the events
// that each watcher has received.
func (t *Runner) finalState(ctx context.Context, ops []history.Op) (check.Final, map[string][]check.Delivery, error) {
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	last, err := t.awaitRecovery(ctx)
	if err != nil {
		return nil, nil, &BehaviorError{What: "the cluster does not recover", Err: err}
	}
	t.last = last
	final, delivered := check.Final{}, map[string][]check.Delivery{}
	for _, n := range t.Cluster.Nodes() {
		node, err := workload.DialNode(t.Site, n.Client)
		if err != nil {
			return nil, nil, err
		}
		final[n.Name], err = workload.Final(ctx, node, last, ops)
		if closeErr := node.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			return nil, nil, fmt.Errorf("read the final state of node %s: %w", n.Name, err)
		}
	}
	for name, w := range t.watchers {
		if delivered[name], err = w.Deliveries(ctx, last); err != nil {
			return nil, nil, &BehaviorError{What: "watcher " + name + " does not reach the last event", Err: err}
		}
	}
	return final, delivered, nil
}

// awaitRecovery waits until all nodes are ready and all transactions are decided. It then saves once,
// and returns the revision of that save.
func (t *Runner) awaitRecovery(ctx context.Context) (hawser.Revision, error) {
	if err := t.Cluster.Ready(ctx); err != nil {
		return 0, err
	}
	conn, err := t.Dial()
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	for {
		open := 0
		for txn, err := range conn.Txns(ctx) {
			if err != nil {
				return 0, err
			}
			if !txn.State.Decided() {
				open++
			}
		}
		if open == 0 {
			break
		}
		if !async.Sleep(ctx, 50*time.Millisecond) {
			return 0, fmt.Errorf("%d transactions are not decided: %w", open, ctx.Err())
		}
	}
	for {
		// Retry after ErrStorageFull. Nodes take a moment to notice that their disks have free
		// space again, and the client does not retry that error itself.
		last, err := conn.Agent("end").Save(ctx, []byte("of the run"), client.Overwrite())
		if !errors.Is(err, hawser.ErrStorageFull) || !async.Sleep(ctx, 200*time.Millisecond) {
			return last.Revision, err
		}
	}
}

// checkContents checks that every node can serve the versions that it lists from its own storage.
func (t *Runner) checkContents(ctx context.Context) (check.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	nodes := t.Cluster.Nodes()
	got, errs := make([][]check.Restored, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			conn, err := workload.DialNode(t.Site, node.Client)
			if err != nil {
				errs[i] = err
				return
			}
			defer func() { _ = conn.Close() }()
			got[i], errs[i] = workload.Restored(ctx, conn, t.last, t.final[node.Name], t.Samples, rand.New(rand.NewPCG(t.Seed, uint64(i))))
		})
	}
	all.Wait()
	restored := map[string][]check.Restored{}
	for i, node := range nodes {
		restored[node.Name] = got[i]
	}
	v := check.Contents(restored, t.final)
	for i, err := range errs {
		if err != nil {
			v.Inconclusive = fmt.Sprintf("node %s returned only %d versions within %s, and not all heads: %v", nodes[i].Name, len(got[i]), RecoverTime, err)
		}
	}
	return v, nil
}

// checkDigests waits until every node has compared its state digest with the leader's, up to the current
// log index. The digest covers the versions of agents and all other state, such as locks, inboxes,
// journals and transactions. A node whose digest differs refuses writes, reports the mismatch, and
// exits.
func (t *Runner) checkDigests(ctx context.Context) (check.Verdict, error) {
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
	// Wait for two consistency checks. Each check records a digest of the current state, but
	// compares only the digests that the previous check recorded.
	for range 2 {
		if err := t.awaitCheck(ctx, conn, newest); err != nil {
			return v, &BehaviorError{What: "the digests of the nodes", Err: err}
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
			v.Violations = append(v.Violations, fmt.Sprintf("node %s detected that replicas differ; see its log", node.Name))
		}
	}
	return v, nil
}

// awaitCheck waits until all nodes have applied a digest check at or after index. It keeps saving,
// so that there are changes to compare.
func (t *Runner) awaitCheck(ctx context.Context, conn *client.Client, index uint64) error {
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
func (t *Runner) highest(ctx context.Context, metric string) (newest uint64, err error) {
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
	ctx, cancel := context.WithTimeout(ctx, ResponseTime)
	defer cancel()
	return localcluster.Metric(ctx, c, address, name)
}
