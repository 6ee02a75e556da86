// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package doctorcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// maxBackupDuration is the time allowed for writing one archive.
const maxBackupDuration = 2 * time.Hour

// schedule returns the backup interval of the nodes, or 0 if no node reports a schedule.
func (e *report) schedule() (every time.Duration) {
	for _, r := range e.replies {
		every = max(every, r.status.BackupEvery)
	}
	return every
}

// describeIncrements records in the report how often the nodes write incremental backups, and how
// far the backups lag behind. It uses the smallest lag that any node with such a schedule reports,
// because the other nodes may not have noticed the newest backup yet.
func (e *report) describeIncrements() {
	var lags []time.Duration
	for _, r := range e.replies {
		if every := r.status.BackupIncrementalEvery; every > 0 {
			e.BackupIncrementalEvery = cmdutil.FormatAge(every)
			lags = append(lags, r.status.BackupLag)
		}
	}
	if len(lags) > 0 {
		e.BackupLagSeconds = new(slices.Min(lags).Round(time.Second).Seconds())
	}
}

// checkBackups checks the age of the newest full archive in dir. The argument dir is a directory or
// a bucket address.
func (e *report) checkBackups(ctx context.Context, dir string, secrets encryption.Secrets, now time.Time) {
	if dir == "" {
		if e.schedule() == 0 { // if backups are scheduled, the nodes themselves report an outdated archive, as the condition "backup-old"
			e.NotExamined = append(e.NotExamined, "archives: no node reports a backup schedule (--backup-to); use --"+flagBackups+" DIR to check your own archives")
		}
		return
	}
	defer e.checkHistory(ctx, dir, secrets)
	if strings.HasPrefix(dir, s3.Scheme) {
		e.checkBucket(ctx, dir, now)
		return
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		e.skip(severityWarning, "backups: "+err.Error())
		return
	}
	var newest time.Time
	var locked error // the decryption error of the last file in name order, which is usually the newest archive
	for _, f := range files {
		if named, ok := backupstore.NewFile(f.Name(), 0); ok && named.IsIncrement() {
			continue
		}
		made, err := e.archiveTime(ctx, filepath.Join(dir, f.Name()), secrets)
		if errors.Is(err, encryption.ErrLocked) {
			locked = err
		}
		if made.After(newest) && !isInFuture(made, now) {
			newest = made
		}
	}
	if locked != nil && now.Sub(newest) > e.maxBackupAge {
		e.skip(severityWarning, "backups: "+locked.Error())
		return
	}
	e.checkBackupAge(dir, newest, now)
}

// checkHistory adds a finding if the history of the cluster's backups has forked, unless a node reports
// that. It ignores a location that cannot be listed, which checkBackups reports.
func (e *report) checkHistory(ctx context.Context, address string, secrets encryption.Secrets) {
	const name = "backup-forked"
	ctx, cancel := context.WithTimeout(ctx, backupclient.DefaultStall)
	defer cancel()
	place, err := cmdutil.OpenBackupStore(address)
	if err != nil || place == nil || slices.ContainsFunc(e.Findings, func(f Finding) bool { return f.Name == name }) {
		return
	}
	l, err := backupstore.ListAll(ctx, place, "", time.Time{})
	if err != nil {
		return
	}
	lines := backupstore.ReadLines(ctx, place, l, secrets)
	if conflict := lines.Conflict(e.ClusterID[:min(8, len(e.ClusterID))]); conflict != nil {
		e.add(name, "", fmt.Sprintf("%s: %v", place, conflict))
	} else if err := lines.Failure(); err != nil {
		e.skip(severityWarning, "the history of the backups: "+err.Error())
	}
}

// checkBucket checks the archives in a bucket by their names, which contain the time and the
// cluster ID.
func (e *report) checkBucket(ctx context.Context, address string, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, backupclient.DefaultStall)
	defer cancel()
	place, err := s3.New(address, os.Getenv)
	var complete []backupstore.File
	if err == nil {
		complete, _, err = backupstore.List(ctx, place, e.ClusterID[:min(8, len(e.ClusterID))])
	}
	if err != nil {
		e.skip(severityWarning, "backups: "+err.Error())
		return
	}
	newest := time.Time{}
	for _, f := range complete {
		if f.At.After(newest) && !isInFuture(f.At, now) {
			newest = f.At
		}
	}
	e.checkBackupAge(place.String(), newest, now)
}

// isInFuture reports whether an archive's date is more than an hour ahead of now, which indicates a
// wrong clock. Such an archive must not hide that backups have stopped.
func isInFuture(made, now time.Time) bool { return made.Sub(now) > time.Hour }

// checkBackupAge adds a finding if the newest archive in dir is missing or too old.
func (e *report) checkBackupAge(dir string, newest, now time.Time) {
	switch age := now.Sub(newest); {
	case newest.IsZero():
		e.add("backup-old", "", dir+" contains no full archive of this cluster")
	case age > e.maxBackupAge:
		d := newFinding("backup-old", "", fmt.Sprintf("the newest archive in %s was created %s ago", dir, cmdutil.FormatDuration(age)))
		if e.trustsSchedule {
			d.Severity, d.Problem = severityHint, d.Problem+". This is expected if no data has changed since then. The nodes raise a warning when an archive is overdue"
		}
		e.Findings = append(e.Findings, d)
	}
}

// archiveTime returns the creation time of the archive at path, or the zero time if it is not an
// archive of the whole cluster.
func (e *report) archiveTime(ctx context.Context, path string, secrets encryption.Secrets) (time.Time, error) {
	a, closeFile, err := snapshotcmd.OpenArchive(ctx, path, secrets)
	if err != nil {
		return time.Time{}, err
	}
	defer closeFile()
	if !a.Header().Whole() || e.ClusterID != "" && fmt.Sprintf("%x", a.Header().ClusterID) != e.ClusterID {
		return time.Time{}, nil
	}
	if s := newestStatus(e.replies); e.schedule() > 0 && a.Header().Generation == s.Generation && a.Header().Revision == s.Revision {
		return e.now(), nil // the archive is current, because no data has changed since it was written
	}
	return a.Header().CreatedAt, nil
}
