// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// mostPause is the most time between two looks at the place.
	mostPause = 5 * time.Minute
	// looks is how many of them there are at least between two archives.
	looks = 20
)

// Config configures a [Schedule]. All fields but Keep are required.
type Config struct {
	To backupstore.Place
	// Every is the time from the beginning of an archive to that of the next, Keep how long
	// archives are kept; 0 keeps all.
	Every, Keep time.Duration
	// Cluster returns the cluster's part of the archives' names.
	Cluster func() string
	// Turn returns how many members come before this one, and whether it can write now.
	Turn func() (before int, able bool)
	// Now returns the cluster's time. It dates archives, and tells their age.
	Now func(context.Context) (time.Time, error)
	// Secrets returns the keys, the first of which encrypts, nil for none.
	Secrets func(context.Context) (encryption.Secrets, error)
	// Write writes an archive of all that the cluster has, which is begun at a time.
	Write func(context.Context, io.Writer, time.Time) error
	// Unchanged reports whether a new archive would hold the same as this one.
	Unchanged func(context.Context, *snapshot.Archive) (bool, error)
	// Purges returns what is known of purges now. Rest is as in backupstore.Purge.
	Purges func(context.Context) (Purges, error)
	Rest   func(context.Context, int64) error
	Logger *slog.Logger
}

// Status is what a node knows of the archives. Its zero value is that of a node without a schedule.
type Status struct {
	// Newest is the newest complete archive, zero if there is none.
	Newest backupstore.File
	// Current is the last time at which Newest is known to have held all data of the cluster.
	Current time.Time
	// Ahead says which archives have dates in the future, "" if none has.
	Ahead string
	// Took is how long the last archive took that this node has written.
	Took time.Duration
	// Written and Failed count archives and failures of this node since its start.
	Written, Failed uint64
	// Err is the last failure, nil once it went well again.
	Err error
	// Purged is a time: no archive has an agent that was purged before it. It is zero until the
	// node has looked. Unpurged says why archives still have some, "" if nothing is wrong.
	Purged   time.Time
	Unpurged string
}

// Schedule writes archives when they are due. Make one with [Start]. Its times are readings of the
// monotonic clock; those of [Status] are the cluster's.
type Schedule struct {
	cfg   Config
	tasks async.Group
	// seen is the list of archives at the last look, and changed is when somebody last worked on it.
	seen    string
	changed time.Time
	// due is when the node noticed that an archive is due, zero if none is.
	due time.Time
	// pruned is when the node last looked for archives that are too old.
	pruned time.Time
	// verified has, by name, when the node last verified an archive.
	verified map[string]time.Time
	uploads  map[string]upload
	round    round
	// isApart says that the node's clock differed from the cluster's at the last look.
	isApart bool

	mu     sync.Mutex
	status Status
	// current is status.Current by the monotonic clock, or when the node began.
	current time.Time
}

// Start starts a Schedule. Close ends it.
func Start(cfg Config) *Schedule {
	s := &Schedule{cfg: cfg, pruned: time.Now(), current: time.Now(), verified: map[string]time.Time{}}
	s.tasks.Go(func(ctx context.Context) {
		for ctx.Err() == nil {
			more, err := s.look(ctx)
			if ctx.Err() == nil {
				s.note(err)
			}
			if !more {
				async.Sleep(ctx, s.pause())
			}
		}
	})
	return s
}

// Close ends the schedule and joins it. An archive that it writes is discarded.
func (s *Schedule) Close() {
	if s != nil {
		s.tasks.Close()
	}
}

// Status returns what is known now. A nil Schedule has none.
func (s *Schedule) Status() Status {
	if s == nil {
		return Status{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// Overdue says what is wrong if the newest archive has lacked data for too long: half as long again
// as it ever should. Otherwise, and of a nil Schedule, it is "".
func (s *Schedule) Overdue() string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	status, age := s.status, time.Since(s.current)
	s.mu.Unlock()
	if age <= s.cfg.Every*3/2 {
		return ""
	}
	text := fmt.Sprintf("%s has no archive of this cluster", s.cfg.To)
	if !status.Newest.At.IsZero() {
		text = fmt.Sprintf("the newest archive in %s was begun %v ago", s.cfg.To, (age + status.Current.Sub(status.Newest.At)).Round(time.Second))
	}
	text += fmt.Sprintf(", and one is due every %v", s.cfg.Every)
	if status.Err != nil {
		text += ". This node failed last with: " + status.Err.Error()
	}
	return text
}

func (s *Schedule) pause() time.Duration { return min(s.cfg.Every/looks, mostPause) }

// note remembers how a look ended.
func (s *Schedule) note(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Err = err
	if err != nil {
		s.status.Failed++
		s.cfg.Logger.Warn("backup failed", "to", s.cfg.To.String(), "error", err)
	}
}

// saw notes the newest archive, zero for none. IsCurrent says that it holds all data of now.
func (s *Schedule) saw(newest backupstore.File, now time.Time, isCurrent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if newest.Name != s.status.Newest.Name {
		s.status.Current, s.due = newest.At, time.Time{}
	}
	if s.status.Newest = newest; isCurrent {
		s.status.Current = now
	}
	if newest.Name != "" {
		s.current = time.Now().Add(-now.Sub(s.status.Current))
	}
}

// listing is what one look has found.
type listing struct {
	// now is the cluster's time.
	now time.Time
	// complete has all archives, the newest first, and past those whose dates are not in the future.
	complete, past []backupstore.File
}

// newest returns the newest archive with a date that can be true, zero if there is none.
func (l listing) newest() backupstore.File {
	if len(l.past) == 0 {
		return backupstore.File{}
	}
	return l.past[0]
}

// look writes an archive if it is time for one, and this node's turn. If not, it removes old archives
// and takes purged agents out of one. More says that there is more to do at once.
func (s *Schedule) look(ctx context.Context) (more bool, err error) {
	before, able := s.cfg.Turn()
	if !able {
		s.due = time.Time{}
		return false, s.glance(ctx)
	}
	l, unfinished, err := s.list(ctx)
	if err != nil {
		return false, err
	}
	growing := s.tidy(ctx, unfinished, l.now)
	if growing {
		s.changed = time.Now()
	}
	isCurrent, err := s.noteIfDue(ctx, l)
	if err != nil || growing {
		return false, err
	}
	wait := time.Duration(2*before) * s.pause()
	if !s.due.IsZero() && time.Since(s.due) >= wait {
		err := s.write(ctx)
		return err == nil, err
	}
	if time.Since(s.pruned) >= s.cfg.Every { // nobody may write archives, and some get too old
		err = s.prune(ctx, l, time.Duration(min(before, 1))*s.cfg.Every)
		return err == nil, err
	}
	if len(s.round.left) == 0 && time.Since(s.changed) < wait {
		return false, nil
	}
	return s.takeOut(ctx, l, isCurrent)
}

// glance notes the newest archive while the node cannot ask the cluster. It judges nothing.
func (s *Schedule) glance(ctx context.Context) error {
	complete, _, err := backupstore.List(ctx, s.cfg.To, s.cfg.Cluster())
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, past := backupstore.SplitAt(complete, time.Now()); len(past) > 0 && s.status.Newest.Name == "" {
		s.status.Newest, s.status.Current = past[0], past[0].At
	}
	return err
}

// list looks at the place and at the cluster's clock.
func (s *Schedule) list(ctx context.Context) (l listing, unfinished []backupstore.File, err error) {
	if l.complete, unfinished, err = backupstore.List(ctx, s.cfg.To, s.cfg.Cluster()); err != nil {
		return l, nil, err
	}
	if l.now, err = s.cfg.Now(ctx); err != nil {
		return l, nil, fmt.Errorf("ask the leader for the cluster's time: %w", err)
	}
	if seen := fmt.Sprint(l.complete); seen != s.seen {
		s.seen, s.changed = seen, time.Now()
	}
	maps.DeleteFunc(s.verified, func(name string, _ time.Time) bool {
		return !slices.ContainsFunc(l.complete, func(f backupstore.File) bool { return f.Name == name })
	})
	var future []backupstore.File
	future, l.past = backupstore.SplitAt(l.complete, l.now)
	s.warnOfClocks(future, l.now)
	return l, unfinished, nil
}

// noteIfDue notes whether an archive is due, and reports whether the newest one is old and lacks nothing.
// Until the place has as many archives as always stay, one is due also without a change: no cluster
// is to depend on a single file.
func (s *Schedule) noteIfDue(ctx context.Context, l listing) (isCurrent bool, err error) {
	newest := l.newest()
	isOld := newest.Name == "" || l.now.Sub(newest.At) >= s.cfg.Every
	if isOld && len(l.past) >= backupstore.Spared && (s.due.IsZero() || newest.Name != s.Status().Newest.Name) {
		isCurrent, err = s.isCurrent(ctx, newest)
	}
	s.saw(newest, l.now, isCurrent)
	if isOld && !isCurrent && err == nil && s.due.IsZero() {
		s.due = time.Now()
	}
	return isCurrent, err
}

// write writes an archive, sees that it can be opened, and removes those that are too old.
func (s *Schedule) write(ctx context.Context) error {
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return err
	}
	at, err := s.cfg.Now(ctx) // a look that has verified an archive is not new
	if err != nil {
		return err
	}
	begun, name := time.Now(), backupstore.Name(s.cfg.Cluster(), at)
	if err := backupstore.Write(ctx, s.cfg.To, name, secrets, func(f io.Writer) error { return s.cfg.Write(ctx, f, at) }); err != nil {
		return err
	}
	took := time.Since(begun)
	l, _, err := s.list(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(l.complete, func(f backupstore.File) bool { return f.Name == name })
	if i < 0 {
		return fmt.Errorf("%s: the new archive %s is not there", s.cfg.To, name)
	}
	made := l.complete[i]
	if err := s.check(ctx, made, secrets, false); err != nil {
		// It would be taken for a recent archive, and the next one would come late.
		return errors.Join(fmt.Errorf("the new archive cannot be read back: %w", err), s.cfg.To.Remove(ctx, made))
	}
	s.saw(made, l.now, false)
	s.wrote(took)
	s.cfg.Logger.Info("archive written", "to", s.cfg.To.String(), "name", name, "bytes", made.Size, "duration", took.Round(time.Millisecond))
	return s.prune(ctx, l, 0)
}

func (s *Schedule) wrote(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Took = took
	s.status.Written++
}
