// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// ErrNoBackup reports that a location has no backup that matches a [Query].
var ErrNoBackup = errors.New("contains no archive of the cluster")

// Query selects a backup of a location.
type Query struct {
	// Cluster is the ID of the cluster whose backup to select, or its first 8 digits. If it is empty,
	// the location must have exactly one history.
	Cluster string
	// Except is the target of a full restore. Its own backups are ignored, so that a repeated restore
	// selects the same backup. They count if Cluster or Until selects them, or if there are no others.
	Except string
	// Running is a cluster that is known to be running, so that no other cluster has replaced it.
	Running string
	// Until selects the newest backup that contains no later change. Zero selects the newest backup.
	Until   time.Time
	Secrets encryption.Secrets
}

// Choice is the backup that a [Query] selects. The backup may be unreadable.
type Choice struct {
	Backup
	// Replaces is the cluster that the backup's cluster has replaced, and ReplacedBy is the cluster that
	// has replaced it. Each is "" unless that cluster has backups in the location.
	Replaces, ReplacedBy string
	// Ignored holds the newest archive of each cluster that was ignored because it has no data.
	Ignored []File
	// Damaged is the cluster's newest archive if it is damaged and the backup is an increment, which may
	// also continue an earlier archive. Otherwise it is zero.
	Damaged Backup
}

// listAttempts limits the listings of a location whose files are being renamed by a purge.
const listAttempts = 3

// Choose returns the backup that q selects. It never chooses between histories: the error is then a
// [*ForkError]. It never selects an older backup because a newer backup cannot be read.
func Choose(ctx context.Context, p Place, q Query) (c Choice, err error) {
	for range listAttempts {
		if c, err = choose(ctx, p, q); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return c, err
}

func choose(ctx context.Context, p Place, q Query) (c Choice, err error) {
	l, err := ListAll(ctx, p, "", time.Time{})
	if err != nil {
		return c, err
	}
	lines := ReadLines(ctx, p, l, q.Secrets)
	if len(lines) > 1 {
		lines = slices.DeleteFunc(lines, func(l Line) bool {
			return hasID(l, q.Except) && !hasID(l, q.Cluster) && (q.Until.IsZero() || q.Until.Before(l.First.Time()))
		})
	}
	selected := slices.DeleteFunc(slices.Clone(lines), func(l Line) bool { return !hasID(l, q.Cluster) })
	if q.Cluster == "" {
		selected, c.Ignored = withoutEmpty(lines.current(q.Running))
	}
	if len(selected) == 0 {
		return c, fmt.Errorf("%s %w", p, ErrNoBackup)
	}
	if err := selected.Failure(); err != nil {
		return c, err
	}
	if ends := endsOf(selected); len(ends) > 1 {
		isRelated := slices.ContainsFunc(selected, func(l Line) bool { return lines.Conflict(l.Cluster) != nil })
		return c, fmt.Errorf("%s: %w", p, &ForkError{Ends: ends, IsRelated: isRelated})
	}
	line := selected[0]
	next, _ := lines.Successor(line.Cluster)
	previous := lines.find(line.Continues)
	c.Backup, c.Replaces, c.ReplacedBy = line.Newest, previous.Cluster, next.Cluster
	if !q.Until.IsZero() {
		r := &headerReader{place: p, secrets: q.Secrets}
		if c.Backup, err = r.newestUntil(ctx, l.Of(line.Cluster), q.Until); err != nil {
			return c, err
		}
	}
	if c.IsIncrement() && errors.Is(line.Archive.Unreadable, hawser.ErrCorrupt) {
		c.Damaged = line.Archive
	}
	switch {
	case c.Name == "" && c.Replaces != "":
		return c, fmt.Errorf("%s contains no backup of cluster %s from before %s; it has replaced cluster %s, whose backups --from-cluster %[4]s selects",
			p, line.Cluster, q.Until.UTC().Format(time.RFC3339), c.Replaces)
	case c.Name == "":
		return c, fmt.Errorf("%s contains no backup of cluster %s from before %s", p, line.Cluster, q.Until.UTC().Format(time.RFC3339))
	case !c.Header.Whole():
		return c, fmt.Errorf("%s: the newest backup, %s, contains only the agents of %s/%s; move it out of the location", p, c.Name, c.Header.Namespace, c.Header.Prefix)
	}
	return c, nil
}

// hasID reports whether id, which may be shortened to 8 digits, identifies the cluster of l.
func hasID(l Line, id string) bool { return strings.HasPrefix(strings.ToLower(id), l.Cluster) }

// withoutEmpty omits the clusters that have no data, unless there are no others. It also returns the
// newest archive of each omitted cluster.
func withoutEmpty(lines Lines) (rest Lines, omitted []File) {
	for _, l := range lines {
		if l.Newest.IsEmpty() {
			omitted = append(omitted, l.Newest.File)
		} else {
			rest = append(rest, l)
		}
	}
	if len(rest) == 0 {
		return lines, nil
	}
	return rest, omitted
}

// LeftOut returns the backups that a restore of b omits: the later backups of the same cluster, newest
// first, and the clusters that were restored from that cluster and have backups of their own.
func LeftOut(ctx context.Context, p Place, b Backup, secrets encryption.Secrets) (later []File, successors []string, err error) {
	l, err := ListAll(ctx, p, "", time.Time{})
	if err != nil {
		return nil, nil, err
	}
	later = slices.DeleteFunc(l.Of(b.Cluster).Complete(), func(f File) bool {
		if offset := b.Header.Position.Offset; f.IsIncrement() && offset > 0 {
			return f.To <= offset
		}
		return f.Name == b.Name || f.At.Before(b.At)
	})
	for i, f := range slices.Backward(slices.Clone(later)) { // an archive of the same second, or of an idle cluster, has no later change
		if f.IsIncrement() {
			continue
		}
		next, err := Describe(ctx, p, f, secrets)
		if err != nil {
			return later, nil, err
		}
		if end := next.Header.Position; end.Offset == 0 || !increment.IsOrdered(end, b.Header.Position) {
			break
		}
		later = slices.Delete(later, i, i+1)
	}
	if len(l.Clusters()) < 2 {
		return later, nil, nil
	}
	lines := ReadLines(ctx, p, l, secrets)
	for _, line := range lines {
		if line.Continues == b.Cluster {
			successors = append(successors, line.Cluster)
		}
	}
	return later, successors, lines.Failure()
}

// LacksAccess reports whether the backup b omits the tokens and rules that its cluster had. Releases up
// to 0.3.0 did not record that in the archive, so LacksAccess also reports true if b has no tokens and
// rules although one of the few archives before it has some.
func LacksAccess(ctx context.Context, p Place, b Backup, secrets encryption.Secrets) (bool, error) {
	if b.Header.Access || b.Header.AccessWithheld {
		return b.Header.AccessWithheld, nil
	}
	archives, _, err := List(ctx, p, b.Cluster)
	archives = slices.DeleteFunc(archives, func(f File) bool { return f.At.After(b.At) })
	for _, f := range archives[:min(len(archives), maxChecked)] {
		earlier, err := Describe(ctx, p, f, secrets)
		if earlier.Header.Access || err != nil && !errors.Is(err, fs.ErrNotExist) {
			return earlier.Header.Access, err
		}
	}
	return false, err
}
