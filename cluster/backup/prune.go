// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// maxPruneIntervals limits how many archives a node removes at once: their dates may span at
	// most this many backup intervals. This protects the archives if all clocks jump forward,
	// because removing most of them then takes days.
	maxPruneIntervals = 4
	// freedArchives is the min space that a node frees after a failed write, if enough archives have
	// expired. The unit is the size of the newest archive, because older archives may be much smaller.
	freedArchives = 2
	// maxGapIntervals is the max time between two archives, counted in backup intervals, unless the
	// cluster was idle or down.
	maxGapIntervals = 2
	// maxClockSkew is the largest difference between the node's clock and the cluster's clock that
	// causes no warning.
	maxClockSkew = time.Minute
	// An unfinished archive counts as abandoned if it has not grown for abandonedAfter. If the
	// location does not report the size of unfinished archives, unmeasuredAbandonedAfter applies
	// instead.
	abandonedAfter, unmeasuredAbandonedAfter = 10 * time.Minute, 24 * time.Hour
	// minStallTimeout is the min time for which an unfinished backup file that has stopped growing
	// keeps other nodes from writing a backup.
	minStallTimeout = 30 * time.Second
)

// earlier returns the earlier of the cluster's time and the node's time. A file counts as too old
// only if both clocks agree.
func earlier(cluster time.Time) time.Time {
	if own := time.Now(); own.Before(cluster) {
		return own
	}
	return cluster
}

// warnClockSkew warns about archives dated in the future, and about skew between the node's clock
// and the cluster's clock.
func (s *Schedule) warnClockSkew(future []backupstore.File, now time.Time) {
	hasClockSkew := time.Since(now).Abs() > maxClockSkew
	if hasClockSkew && !s.hasClockSkew {
		s.cfg.Logger.Warn("this machine's clock differs from the cluster time; archives are dated by the cluster time, and are removed only when they have expired by both clocks",
			"clock", time.Now().UTC(), "cluster_clock", now.UTC())
	}
	s.hasClockSkew = hasClockSkew
	text := ""
	if len(future) > 0 {
		text = fmt.Sprintf("archives in %s have a date in the future: %d, such as %s", s.cfg.To, len(future), future[0].Name)
	}
	if text != "" && text != s.Status().Ahead {
		s.cfg.Logger.Warn("ignoring archives dated in the future when choosing the newest archive", "to", s.cfg.To.String(), "archives", len(future), "name", future[0].Name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Ahead = text
}

// prune removes the archives whose age exceeds the retention time by more than grace.
func (s *Schedule) prune(ctx context.Context, l listing, grace time.Duration) error {
	s.pruned = time.Now()
	before := earlier(l.now).Add(-s.cfg.Keep).Add(-grace)
	if s.cfg.Keep == 0 {
		return nil
	}
	_, err := s.pruneArchives(ctx, l, before, 0)
	err = errors.Join(err, s.pruneIncrements(ctx, l, before))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Unexpired = ""
	if err != nil && ctx.Err() == nil && !backupstore.IsStale(err) {
		s.status.Unexpired = fmt.Sprintf("it cannot remove the expired backups in %s: %v", s.cfg.To, err)
	}
	return err
}

// freeSpace removes expired backups after a failed write, and reports whether it has removed an archive.
// It ignores the cause of the failure, because each storage service reports a full bucket differently.
// It removes archives at most once per interval, so that retries do not defeat maxPruneIntervals.
func (s *Schedule) freeSpace(ctx context.Context, l listing) (isFreed bool, err error) {
	if s.cfg.Keep == 0 || ctx.Err() != nil {
		return false, ctx.Err()
	}
	before := earlier(l.now).Add(-s.cfg.Keep)
	removed := 0
	if s.removed.IsZero() || time.Since(s.removed) >= s.cfg.Every {
		removed, err = s.pruneArchives(ctx, l, before, freedArchives*l.newest().Size)
	}
	err = errors.Join(err, s.pruneIncrements(ctx, l, before))
	if removed > 0 {
		s.retryIncrement()
	}
	return removed > 0, err
}

// pruneIncrements removes the increments whose full archive has expired. They may be somewhat younger
// than that archive.
func (s *Schedule) pruneIncrements(ctx context.Context, l listing, before time.Time) error {
	before = before.Add(maxGapIntervals * s.cfg.Every)
	if len(l.increments) == 0 || !l.increments[len(l.increments)-1].At.Before(before) {
		return nil
	}
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return err
	}
	removed, err := backupstore.PruneIncrements(ctx, s.cfg.To, s.cfg.Cluster(), before, func(f backupstore.File) (snapshot.Position, error) {
		if p, ok := s.positions[f.Name]; ok {
			return p, nil
		}
		h, err := backupstore.ArchiveHeader(ctx, s.cfg.To, f, secrets)
		if err == nil {
			s.positions[f.Name] = h.Position
		}
		return h.Position, err
	})
	if removed > 0 {
		s.cfg.Logger.Info("old increments removed", "to", s.cfg.To.String(), "increments", removed)
	}
	return err
}

// pruneArchives removes archives that are dated before the cutoff, and returns their number. The field
// MinBytes of [backupstore.Prune] describes minBytes.
func (s *Schedule) pruneArchives(ctx context.Context, l listing, before time.Time, minBytes int64) (int, error) {
	if len(l.past) == 0 || !l.past[len(l.past)-1].At.Before(before) {
		return 0, nil
	}
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return 0, err
	}
	removed, left, err := backupstore.Prune{
		Before: before, Span: maxPruneIntervals * s.cfg.Every, MinBytes: minBytes, Gap: maxGapIntervals * s.cfg.Every,
		Check: func(f backupstore.File, thorough bool) error { return s.check(ctx, f, secrets, thorough) }, Secrets: secrets,
	}.In(ctx, s.cfg.To, l.past)
	if removed > 0 {
		s.removed = time.Now()
		s.cfg.Logger.Info("old archives removed", "to", s.cfg.To.String(), "archives", removed)
	}
	if left > 0 {
		s.cfg.Logger.Warn("many archives expired at once, so only a few are removed at a time; check the clocks", "to", s.cfg.To.String(), "left", left, "cluster_clock", l.now.UTC())
	}
	return removed, err
}

// upload is the observed progress of an unfinished archive.
type upload struct {
	// size is the last observed size of the unfinished archive, and since is when the node first
	// observed that size. grew is set if the node has observed a smaller size before.
	size  int64
	since time.Time
	grew  bool
	// warned is set once a failure to remove the file has been logged.
	warned bool
}

// uploads maps the identifier of each unfinished file to its progress.
type uploads map[string]upload

// removeAbandoned removes the unfinished archives that were abandoned, and reports whether an
// archive is still being written. It relies on the growth that this node has observed, because the
// backup location has its own clock. A leftover file never blocks this node's writes for long, even
// if the file cannot be removed. removeAbandoned records its observations in seen. every is the
// interval at which such files are written.
func (s *Schedule) removeAbandoned(ctx context.Context, seen *uploads, unfinished []backupstore.File, now time.Time, every time.Duration) (growing bool) {
	stallTimeout := min(max(every, minStallTimeout), abandonedAfter)
	next := make(uploads, len(unfinished))
	for _, f := range unfinished {
		u, known := (*seen)[f.Unfinished]
		if !known && f.Unmeasured != nil {
			s.cfg.Logger.Warn("cannot determine whether an unfinished archive is still being written", "error", f.Unmeasured)
		}
		if !known || f.Size > u.size {
			u = upload{size: f.Size, since: time.Now(), grew: known}
		}
		still, dated, limit := time.Since(u.since), earlier(now).Sub(f.Changed), abandonedAfter
		if f.Unmeasured != nil {
			limit = unmeasuredAbandonedAfter
		}
		switch {
		case still < stallTimeout:
			hasNoWriter := s.cfg.IsAlone && f.Changed.Before(s.started)
			growing = growing || u.grew || (dated < abandonedAfter && !hasNoWriter)
		case max(still, dated) >= limit:
			if err := s.cfg.To.Remove(ctx, f); err == nil {
				s.cfg.Logger.Info("unfinished archive removed", "to", s.cfg.To.String(), "name", f.Name)
			} else if !u.warned {
				u.warned = true
				s.cfg.Logger.Warn("failed to remove an unfinished archive", "error", err)
			}
		}
		next[f.Unfinished] = u
	}
	*seen = next
	return growing
}
