// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// Line summarizes the backups of one cluster. A cluster's line and the lines of the clusters that it
// continues form a history.
type Line struct {
	Cluster string
	// Continues is the cluster that this cluster replaced, or "" if there is none or it is unknown.
	Continues string
	// First is the oldest remaining backup, and Newest is the backup with the newest state. Archive is the
	// full archive with the latest date, or zero.
	First, Newest, Archive Backup
	// Diverged is a backup with changes that Newest lacks although Newest is later, or zero. Two
	// copies of a data directory write such backups under the same cluster ID.
	Diverged Backup
	// Failure is the error that prevented reading the newest backups, or nil. Newest is then the file with
	// the latest date, and may be wrong.
	Failure error
}

// Lines holds a [Line] for each cluster that has backups in a location.
type Lines []Line

// ReadLines reads the headers of a few files of each cluster in l. A failed read only makes a history
// seem to have more ends than it has, because the file then names no predecessor.
func ReadLines(ctx context.Context, p Place, l Listing, secrets encryption.Secrets) (lines Lines) {
	r := &headerReader{place: p, secrets: secrets}
	for _, cluster := range l.Clusters() {
		lines = append(lines, r.line(ctx, l.Of(cluster)))
	}
	return lines
}

// Failure returns the first failure to read one of the lines, or nil.
func (ls Lines) Failure() (err error) {
	for _, l := range ls {
		err = cmp.Or(err, l.Failure)
	}
	return err
}

// Successor returns the line that has replaced the given cluster. A cluster is not replaced if it has
// written a backup since the first backup of the line that continues it.
func (ls Lines) Successor(cluster string) (Line, bool) {
	own := ls.find(cluster)
	i := slices.IndexFunc(ls, func(next Line) bool { return next.Continues == cluster && own.Newest.Time().Before(next.First.Time()) })
	if i < 0 {
		return Line{}, false
	}
	return ls[i], true
}

// Fork returns the ends of the history to which cluster belongs if that history has forked, and
// otherwise nil. It ignores unrelated clusters.
func (ls Lines) Fork(cluster string) *ForkError {
	root := ls.root(cluster)
	related := slices.DeleteFunc(slices.Clone(ls), func(l Line) bool { return ls.root(l.Cluster) != root })
	if ends := endsOf(related.current("")); len(ends) > 1 {
		return &ForkError{Ends: ends, IsRelated: true}
	}
	return nil
}

// Conflict returns an error if a restore would not choose the backups of a running cluster, because
// its history has forked or because another cluster has replaced it. Otherwise it returns nil.
func (ls Lines) Conflict(cluster string) error {
	if fork := ls.Fork(cluster); fork != nil {
		return fork
	}
	if next, ok := ls.Successor(cluster); ok {
		return fmt.Errorf("the history has forked, because cluster %s was restored from cluster %s and also writes backups", next.Cluster, cluster)
	}
	return nil
}

// find returns the line of cluster, or the zero Line if the cluster has no backups.
func (ls Lines) find(cluster string) Line {
	i := slices.IndexFunc(ls, func(l Line) bool { return l.Cluster == cluster })
	if i < 0 {
		return Line{}
	}
	return ls[i]
}

// root returns the oldest known ancestor of cluster, which may have no backups left.
func (ls Lines) root(cluster string) string {
	for range ls { // the bound ends a cycle
		line := ls.find(cluster)
		cluster = cmp.Or(line.Continues, cluster)
	}
	return cluster
}

// current returns the lines that no other line has replaced, and the line of the running cluster, if its
// ID is given.
func (ls Lines) current(running string) Lines {
	return slices.DeleteFunc(slices.Clone(ls), func(l Line) bool {
		_, isReplaced := ls.Successor(l.Cluster)
		return isReplaced && !hasID(l, running)
	})
}

// endsOf returns the last backup of each branch in lines.
func endsOf(lines Lines) (ends []Backup) {
	for _, l := range lines {
		if ends = append(ends, l.Newest); l.Diverged.Name != "" {
			ends = append(ends, l.Diverged)
		}
	}
	return ends
}

// ForkError reports that a location has several histories, so that no backup is the newest.
type ForkError struct {
	// Ends holds the last backup of each history.
	Ends []Backup
	// IsRelated is set if the histories have a common beginning.
	IsRelated bool
}

// IsOneCluster reports whether all histories have the same cluster ID, so that only a file's name can
// select one of them.
func (e *ForkError) IsOneCluster() bool {
	return !slices.ContainsFunc(e.Ends, func(b Backup) bool { return b.Cluster != e.Ends[0].Cluster })
}

// Error implements error. It names the last backup of each history.
func (e *ForkError) Error() string {
	var ends []string
	for _, b := range e.Ends {
		end := fmt.Sprintf("cluster %s ends with %s", b.Cluster, b.Name)
		if b.Header.Continues != [16]byte{} {
			end += fmt.Sprintf(" (restored from cluster %s)", ClusterOf(b.Header.Continues))
		}
		ends = append(ends, end)
	}
	switch {
	case e.IsOneCluster():
		return "the history has forked, because a copy of a data directory has written backups too: " + strings.Join(ends, "; ")
	case e.IsRelated:
		return "the history has forked, because several clusters have written backups of the same data: " + strings.Join(ends, "; ")
	}
	return "there are backups of several clusters: " + strings.Join(ends, "; ")
}

// headerReader reads each header at most once.
type headerReader struct {
	place   Place
	secrets encryption.Secrets
	known   map[string]Backup
}

func (r *headerReader) describe(ctx context.Context, f File) (Backup, error) {
	if b, ok := r.known[f.Name]; ok {
		return b, nil
	}
	b, err := Describe(ctx, r.place, f, r.secrets)
	if err != nil {
		return b, err
	}
	if r.known == nil {
		r.known = map[string]Backup{}
	}
	r.known[f.Name] = b
	return b, nil
}

// line summarizes l, which must contain a complete file, and only files of one cluster.
func (r *headerReader) line(ctx context.Context, l Listing) (line Line) {
	files := l.Complete()
	line.Cluster = files[0].Cluster
	if line.Newest, line.Failure = r.newest(ctx, l); line.Failure != nil {
		line.Newest = Backup{File: files[0], Unreadable: line.Failure}
	} else {
		line.Diverged, line.Failure = r.diverged(ctx, l, line.Newest)
	}
	if len(l.Archives) > 0 {
		line.Archive = r.known[l.Archives[0].Name]
	}
	var err error
	if line.First, err = r.describe(ctx, files[len(files)-1]); err != nil { // the date in its name suffices, so an old file may be in cold storage
		line.First = Backup{File: files[len(files)-1], Unreadable: err}
	}
	if id := cmp.Or(line.Newest.Header.Continues, line.First.Header.Continues); id != [16]byte{} {
		line.Continues = ClusterOf(id)
	}
	return line
}

// newest returns the backup in l with the newest state.
func (r *headerReader) newest(ctx context.Context, l Listing) (Backup, error) {
	if future, past := SplitAt(l.Archives, time.Now()); len(future) > 0 && len(past) > 0 {
		// Either the writer's clock or the local clock is wrong, so compare the states instead of the dates.
		ahead, err := r.describe(ctx, future[0])
		if err != nil {
			return Backup{}, err
		}
		other, err := r.describe(ctx, past[0])
		if err != nil {
			return Backup{}, err
		}
		a, o := ahead.Header, other.Header
		if other.Unreadable != nil || ahead.Unreadable == nil && cmp.Or(cmp.Compare(o.Revision, a.Revision), cmp.Compare(o.Position.Offset, a.Position.Offset)) >= 0 {
			l.Archives = past
		}
	}
	return r.newestUntil(ctx, l, time.Time{})
}

// newestUntil returns the backup in l with the newest state, or zero if there is none. If until is not
// zero, it ignores the files that contain later changes.
func (r *headerReader) newestUntil(ctx context.Context, l Listing, until time.Time) (newest Backup, _ error) {
	for _, files := range [][]File{l.Archives, l.Increments} {
		for _, f := range files {
			if !until.IsZero() && f.At.After(until.Add(time.Second)) { // allow one extra second, because a purge may rename an archive to a time one second later
				continue
			}
			b, err := r.describe(ctx, f)
			if err != nil {
				return b, err
			}
			if !until.IsZero() && b.lastChange().After(until) {
				continue
			}
			if newest.Name == "" || b.isNewerThan(newest) {
				newest = b
			}
			break
		}
	}
	return newest, nil
}

// diverged returns a backup in l that has a higher position than newest and an earlier time, or zero
// if it finds none. Positions and times of one change log rise together.
func (r *headerReader) diverged(ctx context.Context, l Listing, newest Backup) (Backup, error) {
	candidates := slices.Clone(l.Archives[:min(len(l.Archives), 2)])
	if len(l.Increments) > 0 {
		candidates = append(candidates, slices.MaxFunc(l.Increments, func(a, b File) int { return cmp.Compare(a.To, b.To) }))
	}
	end := newest.Header.Position
	for _, f := range slices.Backward(candidates) {
		b, err := r.describe(ctx, f)
		if err != nil {
			return Backup{}, err
		}
		if p := b.Header.Position; end.Offset > 0 && b.Header.Generation == newest.Header.Generation && p.Offset > end.Offset && p.Time < end.Time {
			return b, nil
		}
	}
	return Backup{}, nil
}
