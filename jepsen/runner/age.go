// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
	"github.com/hawserdb/hawser/snapshot"
)

// The floors of an aged namespace.
const (
	versionFloor = hawser.IdempotencyWindow + 16
	epochFloor   = 12
	messageFloor = 30
)

// HoldTime is the time for which a restored cluster holds limited agents back.
const HoldTime = 30 * time.Second

// FloorOf returns [workload.Site.Floor] for a seed. Of the seeds 2n and 2n+1, one begins aged. The
// choice is independent of the settings that depend on a seed's remainder.
func FloorOf(seed uint64) uint64 {
	if bits.OnesCount64(seed)%2 == 0 {
		return versionFloor
	}
	return 0
}

// Age gives the site's namespaces and others the floors that deleted agents leave after 30 days, unless
// Site.Floor is 0. It imports the floors, so the cluster must be empty.
func (t *Runner) Age(ctx context.Context, others ...string) error {
	if t.Site.Floor == 0 {
		return nil
	}
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := importFloors(ctx, conn, append(t.Site.Namespaces(), others...)); err != nil {
		return fmt.Errorf("age the cluster: %w", err)
	}
	if t.has(workload.QueuesName) {
		async.Sleep(ctx, HoldTime)
	}
	return ctx.Err()
}

func importFloors(ctx context.Context, conn *client.Client, namespaces []string) error {
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	var floors, inboxes []snapshot.Item
	for _, name := range slices.Sorted(slices.Values(namespaces)) {
		floors = append(floors, &snapshot.Floor{Namespace: name, Number: versionFloor, Epoch: epochFloor})
		inboxes = append(inboxes, &snapshot.Inbox{ID: hawser.AgentID{Namespace: name}, Last: messageFloor})
	}
	items := func(yield func([]byte, error) bool) {
		for _, item := range slices.Concat(floors, inboxes) {
			if !yield(snapshot.AppendItem(nil, item), nil) {
				return
			}
		}
	}
	start := client.ImportStart{Archive: hawser.Hash{1}, Generation: 1, Revision: 1000, Work: true}
	if _, err := conn.Import(ctx, start, items); err != nil {
		return err
	}
	_, err := conn.ResumeRetention(ctx)
	return err
}

// preparePast records the floors of an aged namespace for each workload's checkers, and creates an agent
// with a pruned history.
func (t *Runner) preparePast(ctx context.Context, conn *client.Client) error {
	if t.Site.Floor == 0 {
		return nil
	}
	for _, w := range t.Workloads {
		t.Recorder.Record(history.Op{
			Client: workload.Harness, Kind: history.Aged, Agent: w.Name() + "/", Version: versionFloor, Number: messageFloor, Outcome: history.OK,
		})
	}
	a := conn.Agent("pruned")
	var pruned []uint64
	const versions, keepEvery = 20, 5
	for i := 1; i <= versions; i++ {
		saved := workload.Save(ctx, t.Recorder, workload.Harness, a)
		if saved.Outcome != history.OK {
			return fmt.Errorf("save %s: %s", saved.Agent, saved.Error)
		}
		if i%keepEvery != 0 {
			pruned = append(pruned, saved.Version)
		}
	}
	return a.RemoveVersions(ctx, pruned...)
}

// createNewcomers runs [workload.CreateNewcomers] until ctx is done.
func (t *Runner) createNewcomers(ctx context.Context) {
	conn, err := t.Dial()
	if err != nil {
		t.Log.Error("a client failed to start", "error", err)
		return
	}
	defer func() { _ = conn.Close() }()
	workload.CreateNewcomers(ctx, t.Recorder, conn)
}
