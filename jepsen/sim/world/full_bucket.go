// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
)

const fullVerdict = "a full bucket recovers"

// stockedArchives is the number of archives with which [world.checkFullBucket] fills the bucket. One of
// them may be a purge's copy.
const stockedArchives = backupstore.MinKept + 2

// fillBucket rejects uploads until the nodes remove a file.
func (h *injection) fillBucket(ctx context.Context) {
	defer h.location.Inject(bucket.Fault{Kind: bucket.Full})()
	<-ctx.Done()
}

// checkFullBucket lets the nodes keep all backups until the bucket is full. The operator then lowers the
// retention time, and the backups must catch up although the quota remains.
func (w *world) checkFullBucket(ctx context.Context) error {
	if err := w.restartWithKeep(ctx, 0); err != nil {
		return err
	}
	if err := w.stockArchives(ctx); err != nil {
		return err
	}
	defer w.location.Inject(bucket.Fault{Kind: bucket.Full})()
	revision, err := w.saveChange(ctx)
	if err != nil {
		return err
	}
	// By the restart, only an increment is due, or an archive too, or every archive has expired.
	time.Sleep(pick(rand.New(rand.NewPCG(w.Seed, 5)), incrementEvery, archiveEvery, keepBackups))
	if err := w.restartWithKeep(ctx, keepBackups); err != nil {
		return err
	}
	if err := w.awaitRevision(ctx, w.backups.source, revision, fullVerdict, keepBackups+catchUpTime); err != nil {
		return err
	}
	w.drill(ctx, &location{Bucket: w.location.Clone()}, drillOptions{verify: true})
	return nil
}

// restartWithKeep restarts all nodes with another retention time for backups.
func (w *world) restartWithKeep(ctx context.Context, keep time.Duration) error {
	for _, n := range w.nodes {
		n.mu.Lock()
		n.cfg.Backup.Keep = keep
		n.killLocked(simdisk.Kill)
		n.mu.Unlock()
	}
	return w.awaitReady(ctx)
}

// stockArchives changes the data until the bucket has stockedArchives archives of the cluster.
func (w *world) stockArchives(ctx context.Context) error {
	const timeout = stockedArchives*archiveEvery + catchUpTime
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		archives := len(slices.DeleteFunc(w.sourceFiles(w.location), backupstore.File.IsIncrement))
		if archives >= stockedArchives {
			return nil
		}
		if _, err := w.saveChange(ctx); err != nil {
			return err
		}
		if !async.Sleep(ctx, archiveEvery/3) {
			return &runner.BehaviorError{What: catchUpVerdict, Err: fmt.Errorf("the bucket has only %d archives after %s", archives, timeout)}
		}
	}
}
