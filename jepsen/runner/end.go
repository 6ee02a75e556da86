// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Inspect reads the final state of each node and the events of each watcher, and waits for the
// nodes to compare digests. Call it after Work, when all recording has stopped.
func (t *Trial) Inspect(ctx context.Context) (err error) {
	t.complete = true
	if t.final, t.told, err = t.end(ctx, t.Recorder.Ended()); err != nil {
		return err
	}
	for _, look := range []func(context.Context) (check.Verdict, error){t.contents, t.digests} {
		v, err := look(ctx)
		if err != nil {
			return err
		}
		t.others = append(t.others, v)
	}
	return nil
}

// finish waits until the cluster serves, and lets the workloads record their final state.
func (t *Trial) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	if err := t.Cluster.Ready(ctx); err != nil {
		return &ShownError{What: "the cluster does not recover", Err: err}
	}
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for _, w := range t.Workloads {
		if last, ok := w.(workload.Finisher); ok {
			if err := last.Finish(ctx, conn); err != nil {
				return fmt.Errorf("what there is in the end of %s: %w", w.Name(), err)
			}
		}
	}
	return nil
}

// end waits until the cluster serves. It returns the versions that each node lists, and the events
// that each watcher has received.
func (t *Trial) end(ctx context.Context, ops []history.Op) (check.Final, map[string][]check.Told, error) {
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	last, err := t.recovered(ctx)
	if err != nil {
		return nil, nil, &ShownError{What: "the cluster does not recover", Err: err}
	}
	t.last = last
	final, told := check.Final{}, map[string][]check.Told{}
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
			return nil, nil, fmt.Errorf("what node %s has: %w", n.Name, err)
		}
	}
	for name, w := range t.watchers {
		if told[name], err = w.Told(ctx, last); err != nil {
			return nil, nil, &ShownError{What: "watcher " + name + " does not come to the end", Err: err}
		}
	}
	return final, told, nil
}

// recovered waits until all nodes are ready and all transactions are decided. It then saves once,
// and returns the revision of that save.
func (t *Trial) recovered(ctx context.Context) (hawser.Revision, error) {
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
		// Nodes take a moment to notice that their disks have free space again, and the client does
		// not retry this error.
		last, err := conn.Agent("end").Save(ctx, []byte("of the run"), client.Overwrite())
		if !errors.Is(err, hawser.ErrStorageFull) || !async.Sleep(ctx, 200*time.Millisecond) {
			return last.Revision, err
		}
	}
}
