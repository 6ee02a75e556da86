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

// nameError allows for the date in a file's name, which omits fractions of a second and which a purge
// changes by a second.
const nameError = 2 * time.Second

// location is a bucket, with the counters of the checks that observe it.
type location struct {
	*bucket.Bucket

	// failing passes the kind of a new fault to the operator. It holds one kind, and drops further ones.
	failing chan bucket.Kind
	// archives counts the full archives that nodes have written.
	archives atomic.Int64
	// faults and removals count the starts of the bucket's faults, and the removed or replaced files.
	// staleness counts the starts and ends of stale listings, and stale counts those that are active.
	faults, removals, staleness, stale atomic.Int64
}

// weather describes the bucket during a read.
type weather struct {
	// isHealthy is true if no request may have failed. isStill is true if no file was removed or
	// replaced, and no listing may have been stale.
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
// has expired, or if a purge has written a copy. No file may be replaced, and the last archive must stay.
func (w *world) checkChange(c bucket.Change) {
	if c.Existed {
		w.location.removals.Add(1)
	}
	if c.Data != nil {
		if c.Existed { // two writers that begin in the same second use the same name
			w.report(intactVerdict, fmt.Errorf("%s has replaced %s", c.Client, c.Name))
		}
		w.checkEncrypted(c)
		return
	}
	w.count(intactVerdict)
	f, _ := backupstore.NewFile(c.Name, 0)
	if !slices.ContainsFunc(parseNames(c.Names), func(other backupstore.File) bool { return other.Cluster == f.Cluster && isArchive(other) }) {
		w.report(intactVerdict, fmt.Errorf("%s has removed %s, and no archive of its cluster is left", c.Client, c.Name))
	}
	minAge, isCopy := keepBackups, func(other backupstore.File) bool {
		return other.Cluster == f.Cluster && !other.IsIncrement() && other.At.Sub(f.At).Abs() <= nameError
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
	w.count(encryptedVerdict)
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
		if !bytes.Contains(line, []byte(" at="+nodeName(w.size()))) { // a rehearsal has its own schedule
			w.location.archives.Add(1)
		}
	case backupFile.Match(line) && damage.Match(line) && !w.has(flipOne): // after a flipped bit, the damage may be the node's own
		w.report(intactVerdict, fmt.Errorf("a node calls an intact file damaged: %.600s", line))
	}
}

// checkArchiveCount checks that the nodes have kept to their schedule. The start of a cluster and each
// fault may cause a few more archives.
func (w *world) checkArchiveCount(l life) {
	elapsed := w.recorder.Now()
	written, allowed := w.location.archives.Load(), 3+int64(elapsed/archiveEvery)
	if w.has(ownKeys) { // a node's key counts as new again when its last archive has expired
		allowed += int64(w.size()) * (1 + int64(elapsed/keepBackups))
	}
	for _, f := range (period{l.restore.from, l.work.to}).faults(w.Plan) {
		switch allowed++; f.Kind {
		case rehearsal, rotateKey:
			allowed++
		case staleListings: // no node may see the archives that the others write
			allowed += int64(w.size()) + int64(f.For/time.Second)
		}
	}
	w.log.Info("full archives", "written", written, "allowed", allowed)
	if w.count(countVerdict); written > allowed {
		w.report(countVerdict, fmt.Errorf("the nodes have written %d full archives in %s; one is due every %s", written, elapsed.Round(time.Second), archiveEvery))
	}
}

// checkLocation checks the location at the end of the run, when all faults are over. The backups must
// catch up, a restore must succeed, and the nodes must report a fork.
func (w *world) checkLocation(ctx context.Context) error {
	for !w.location.IsHealthy() { // the bucket ends each stalled request that its client does not end
		time.Sleep(time.Second)
	}
	if w.has(fullBucket) {
		if err := w.checkFullBucket(ctx); err != nil {
			return err
		}
	}
	if _, err := w.awaitBackup(ctx); err != nil {
		return err
	}
	still := &location{Bucket: w.location.Clone()}
	w.drill(ctx, still, drillOptions{})
	if err := w.checkLeftOut(ctx, still, w.place(still.Bucket, operator, nil), w.sourceFiles(still)[0]); err != nil {
		w.report(succeedsVerdict, err)
	}
	w.backups.mu.Lock()
	isForked := w.backups.isForked
	w.backups.mu.Unlock()
	if err := w.checkForkCondition(ctx, isForked); err != nil {
		w.report(forkVerdict, err)
	}
	return nil
}

// checkForkCondition checks that a node raises the condition backup-forked if isForked is set, and that
// none does if the run has no rehearsal.
func (w *world) checkForkCondition(ctx context.Context, isForked bool) error {
	if !isForked && w.has(rehearsal) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	w.count(forkVerdict)
	for {
		status, err := w.backups.resident.conn.Cluster().Status(context.WithoutCancel(ctx))
		i := slices.IndexFunc(status.Conditions, func(c client.Condition) bool { return c.Name == "backup-forked" })
		switch {
		case err != nil || isForked == (i >= 0):
			return err
		case async.Sleep(ctx, time.Second):
		case isForked:
			return errors.New("a rehearsal has written into the location, but the cluster does not raise backup-forked")
		default:
			return fmt.Errorf("the cluster raises backup-forked without a fork: %s", status.Conditions[i].Text)
		}
	}
}
