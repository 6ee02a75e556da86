// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
)

// These are the names of the checks of the backup location.
const (
	intactVerdict    = "intact backups stay intact"
	encryptedVerdict = "backups stay encrypted"
	countVerdict     = "full archives are few"
	stallVerdict     = "stalled requests end"
	forkVerdict      = "a fork is refused"
)

// location is a bucket, with the counters of the checks that observe it.
type location struct {
	*bucket.Bucket

	// failing passes a new fault to the operator. It holds one fault, and further faults are dropped.
	failing chan bucket.Fault
	// archives counts the full archives that nodes have written.
	archives atomic.Int64
	// faults and removals count the starts of the bucket's faults, and the removed files. staleness counts
	// the starts and ends of stale listings, and stale counts those that are active.
	faults, removals, staleness, stale atomic.Int64
}

// weather describes the bucket during a read.
type weather struct {
	// isHealthy is true if no request may have failed. isStill is true if no file was removed, and no
	// listing may have been stale.
	isHealthy, isStill bool
}

// observe returns a function that describes the bucket between the two calls.
func (l *location) observe() func() weather {
	wasHealthy, faults, removals, staleness := l.IsHealthy(), l.faults.Load(), l.removals.Load(), l.staleness.Load()
	return func() weather {
		isFresh := l.stale.Load() == 0 && l.staleness.Load() == staleness
		return weather{isHealthy: wasHealthy && l.faults.Load() == faults, isStill: isFresh && l.removals.Load() == removals}
	}
}

// parseNames returns the backup files with the given names.
func parseNames(names []string) (files []backupstore.File) {
	for _, name := range names {
		if f, ok := backupstore.NewFile(name, 0); ok {
			files = append(files, f)
		}
	}
	return files
}

// checkChange checks a new or removed file. No fault damages a file, so a file may be removed only if it
// has expired, or if a purge has written a copy.
func (w *world) checkChange(c bucket.Change) {
	if c.Data != nil {
		w.checkEncrypted(c)
		return
	}
	w.location.removals.Add(1)
	w.count(intactVerdict, 1)
	f, _ := backupstore.NewFile(c.Name, 0)
	minAge, isCopy := keepBackups, func(other backupstore.File) bool {
		return other.Cluster == f.Cluster && !other.IsIncrement() && other.At.Sub(f.At).Abs() <= 2*time.Second
	}
	if f.IsIncrement() { // an increment expires with its archive, which may be older
		minAge, isCopy = keepBackups-2*archiveEvery, func(other backupstore.File) bool {
			return other.Cluster == f.Cluster && other.From == f.From && other.To == f.To && other.Rewrites > f.Rewrites
		}
	}
	if age := goruntime.Now().Sub(f.At); age < minAge-time.Second && !slices.ContainsFunc(parseNames(c.Names), isCopy) {
		w.report(intactVerdict, fmt.Errorf("%s has removed %s at the age of %s, and no copy exists", c.Client, c.Name, age.Round(time.Second)))
	}
}

func (w *world) checkEncrypted(c bucket.Change) {
	if w.backups.keys == nil {
		return
	}
	w.count(encryptedVerdict, 1)
	if _, _, _, err := encryption.OpenArchive(bytes.NewReader(c.Data), int64(len(c.Data)), nil); !errors.Is(err, encryption.ErrLocked) {
		w.report(encryptedVerdict, fmt.Errorf("%s has written %s without encryption", c.Client, c.Name))
	}
}

var (
	// backupFile and damage match a log line that calls a backup damaged.
	backupFile = regexp.MustCompile(`\dZ-[0-9a-f]{8}\.`)
	damage     = regexp.MustCompile(`corrupt|damaged|modified, moved or truncated|failed verification`)
)

// checkLogLine checks a line of a node's log.
func (w *world) checkLogLine(line []byte) {
	switch {
	case !bytes.Contains(line, []byte("component=backup")):
	case bytes.Contains(line, []byte(`msg="archive written"`)):
		w.location.archives.Add(1)
	case backupFile.Match(line) && damage.Match(line):
		w.report(intactVerdict, fmt.Errorf("a node calls an intact file damaged: %.600s", line))
	}
}

// checkArchiveCount checks that the nodes have kept to their schedule. A fault may cause one more archive,
// and a rehearsal has its own schedule.
func (w *world) checkArchiveCount(l life) {
	written, allowed := w.location.archives.Load(), 2+int64(w.recorder.Now()/archiveEvery)
	for _, f := range (period{l.restore.from, l.work.to}).faults(w.Plan) {
		if allowed++; f.Kind == rehearsal {
			allowed += int64(f.For / archiveEvery)
		}
	}
	w.log.Info("full archives", "written", written, "allowed", allowed)
	if w.count(countVerdict, 1); written > allowed {
		w.report(countVerdict, fmt.Errorf("the nodes have written %d full archives in %s; one is due every %s", written, w.recorder.Now().Round(time.Second), archiveEvery))
	}
}

// checkLocation checks the location at the end of the run, when all faults are over. The backups must
// catch up, a restore must succeed, and the nodes must report a fork.
func (w *world) checkLocation(ctx context.Context) error {
	if _, err := w.awaitBackup(ctx); err != nil {
		return err
	}
	w.drill(ctx, &location{Bucket: w.location.Clone()}, drillOptions{})
	w.backups.mu.Lock()
	isForked := w.backups.isForked
	w.backups.mu.Unlock()
	if err := w.checkForkCondition(ctx, isForked); err != nil {
		w.report(forkVerdict, err)
	}
	for !w.location.IsHealthy() && async.Sleep(ctx, time.Second) { // the bucket ends each stalled request in time
	}
	return nil
}

// checkForkCondition checks that a node raises the condition backup-forked if isForked is set, and that
// none does if the run has no rehearsal.
func (w *world) checkForkCondition(ctx context.Context, isForked bool) error {
	if !isForked && w.has(rehearsal) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, runner.RecoverTime+catchUpTime)
	defer cancel()
	w.count(forkVerdict, 1)
	return retry(ctx, func(ctx context.Context) error {
		status, err := w.backups.resident.conn.Cluster().Status(ctx)
		i := slices.IndexFunc(status.Conditions, func(c client.Condition) bool { return c.Name == "backup-forked" })
		switch {
		case err != nil || isForked == (i >= 0):
			return err
		case isForked:
			return errors.New("a rehearsal has written into the location, but the cluster does not raise backup-forked")
		}
		return fmt.Errorf("the cluster raises backup-forked without a fork: %s", status.Conditions[i].Text)
	})
}
