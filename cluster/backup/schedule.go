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
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// maxPollInterval is the max time between two polls of the backup location.
	maxPollInterval = 5 * time.Minute
	// minPollsPerInterval is the min number of times that a node polls the backup location in the
	// interval between two archives.
	minPollsPerInterval = 20
)

// Config configures a [Schedule]. All fields are required except Keep, Continues, IsAlone, and those for increments.
type Config struct {
	To backupstore.Place
	// Every is the time between the starts of two archives. Keep is the retention time of archives;
	// 0 retains all of them.
	Every, Keep time.Duration
	// Incremental is the time between two increments, or 0 to write none.
	Incremental time.Duration
	// Unsaved describes the changes after a position in the change log, as far as this node has
	// applied them. If it is nil, the schedule ignores such positions.
	Unsaved func(since snapshot.Position) (Unsaved, error)
	// WriteIncrement prepares an increment with every write that was acknowledged after position since,
	// dated at. It calls create with the header and a function that writes the file. It does not
	// call create if the position is unknown. If withAccess is set, the increment also contains
	// unchanged tokens and rules.
	WriteIncrement func(ctx context.Context, since snapshot.Position, at time.Time, withAccess bool, create CreateIncrement) error
	// Cluster returns the part of the archive names that identifies the cluster.
	Cluster func() string
	// Continues returns the ID of the cluster that this cluster has replaced, or zero.
	Continues func() [16]byte
	// Turn returns how many members get the chance to write a due backup before this node does. It
	// also reports whether this node can write a backup now.
	Turn func() (before int, able bool)
	// IsAlone is set if the cluster never has another node. An unfinished archive that has not changed since
	// the node's start then has no writer.
	IsAlone bool
	// Now returns the cluster's time, which dates archives and determines their age.
	Now func(context.Context) (time.Time, error)
	// Secrets returns the encryption keys, or nil if there are none. The first key encrypts new
	// archives.
	Secrets func(context.Context) (encryption.Secrets, error)
	// Write writes an archive of all of the cluster's data, with the given start time.
	Write func(context.Context, io.Writer, time.Time) error
	// Unchanged reports whether a new archive would contain the same data as the given one.
	Unchanged func(context.Context, *snapshot.Archive) (bool, error)
	// Purges returns a current view of the purged agents. Rest paces the rewrite of an archive, as
	// the Pause field of backupstore.Purge describes.
	Purges func(context.Context) (Purges, error)
	Rest   func(context.Context, int64) error
	// Reserve limits the memory with which archives are verified. It may be nil.
	Reserve snapshot.ReserveFunc
	Logger  *slog.Logger
}

// Status is a node's view of the archives. A node without a schedule has the zero Status.
type Status struct {
	// Newest is the newest complete archive, zero if there is none.
	Newest backupstore.File
	// Current is the latest time at which Newest is known to have contained all of the cluster's
	// data.
	Current time.Time
	// Ahead describes the archives dated in the future. It is empty if there are none.
	Ahead string
	// Forked describes the histories in the location if there are several. WrongKey describes the
	// problem if the node lacks the location's key. Each is empty if nothing is wrong.
	Forked, WrongKey string
	// Took is the time that this node took to write its last archive.
	Took time.Duration
	// Written and Failed count this node's archives and failures since it started.
	Written, Failed uint64
	// Increments counts the increments that this node has written since it started.
	Increments uint64
	// Err is the last failure. The next success clears it.
	Err error
	// Purged is a cutoff time: no archive contains an agent that was purged before it. It is zero
	// until the node has checked. Unpurged explains why archives still contain purged agents, and
	// is empty if nothing is wrong.
	Purged   time.Time
	Unpurged string
	// Unexpired explains why the last removal of expired backups has failed, or is empty.
	Unexpired string
	// TooSmall describes the problem if the backup directory cannot hold the schedule, or is empty.
	TooSmall string
}

// Schedule writes archives when they are due. Create one with [Start]. Its own times come from the
// monotonic clock, while the times in [Status] come from the cluster's clock.
type Schedule struct {
	cfg     Config
	started time.Time
	tasks   async.Group
	// seen is the list of archives at the last poll. changed is when any node was last seen working
	// on the archives.
	seen    string
	changed time.Time
	// due is when the node noticed that an archive is due, or zero if none is due.
	due time.Time
	// pruned is when the node last checked for archives that are too old. removed is when it last
	// removed such an archive, or zero.
	pruned, removed time.Time
	// verified maps an archive's name to the time when this node last verified it.
	verified map[string]time.Time
	// positions caches, by name, the position in the change log at which each archive was taken.
	positions                 map[string]snapshot.Position
	uploads, incrementUploads uploads
	round                     purgeRound
	// key is the last comparison of the node's key with the location's key. isKeyStale is set if the
	// node's key may have changed since. keyDoubts counts the comparisons in a row that had a doubt.
	key        backupstore.KeyCheck
	keyDoubts  int
	isKeyStale atomic.Bool
	// answered is the first file of the last cluster that has claimed to replace this cluster.
	answered string
	// hasClockSkew is set if the node's clock differed from the cluster's clock at the last poll.
	hasClockSkew bool
	// wake starts the next poll early.
	wake       chan struct{}
	increments incrementWriter

	mu     sync.Mutex
	status Status
	// current is the latest time, on the monotonic clock, at which the newest archive contained all
	// data; see status.Current. Initially it is the schedule's start time.
	current time.Time
	// tip is the last file of the newest backup chain, which is an archive and the increments that
	// continue it. skew is the cluster's time minus the node's time.
	tip  backupstore.Tip
	skew time.Duration
	// replace is the name of an archive that a new archive must follow early. requested is when that was
	// last requested.
	replace   string
	requested time.Time
	// outdated is the name of an archive whose chain has ended, because the node no longer knows the
	// changes that follow it.
	outdated string
	// bridge holds the position in the change log from which increments continue while this node is
	// still writing an archive.
	bridge bridge
	// isSettled is set if the last poll has found no work left. isHurried is set if the next increment
	// must not wait for its time.
	isSettled, isHurried bool
	// incrementErr is the last failure to write an increment. The next success clears it.
	incrementErr error
	retried      flushRetries
}

// Start starts a Schedule. Call Close to stop it.
func Start(cfg Config) *Schedule {
	s := &Schedule{cfg: cfg, started: time.Now(), pruned: time.Now(), current: time.Now(), verified: map[string]time.Time{}}
	s.positions, s.wake, s.increments.wake = map[string]snapshot.Position{}, make(chan struct{}, 1), make(chan struct{}, 1)
	s.isKeyStale.Store(true)
	s.tasks.Go(func(ctx context.Context) {
		for ctx.Err() == nil {
			more, err := s.poll(ctx)
			if ctx.Err() == nil {
				s.recordResult(err)
			}
			if !more {
				sleep(ctx, s.pollInterval(), s.wake)
			}
		}
	})
	if cfg.Incremental > 0 {
		s.tasks.Go(s.runIncrements)
	}
	return s
}

// sleep returns after d, when ctx is done, or when wake receives.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-wake:
	}
}

// signal sends to wake, unless a signal is already pending.
func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Close stops the schedule and waits for its goroutine. An archive in progress is discarded.
func (s *Schedule) Close() {
	if s != nil {
		s.tasks.Close()
	}
}

// Status returns the current status, which is zero for a nil Schedule.
func (s *Schedule) Status() Status {
	if s == nil {
		return Status{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// Overdue describes the problem if the newest archive has been out of date for more than 1.5
// intervals, if increments are behind, or if backups fail before the node has seen any archive.
// Otherwise, and for a nil Schedule, it returns "".
func (s *Schedule) Overdue() string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	status, age := s.status, time.Since(s.current)
	s.mu.Unlock()
	if age <= s.cfg.Every*3/2 {
		if status.Newest.At.IsZero() && status.Err != nil && age > minOverdue {
			return fmt.Sprintf("this node has found no archive of this cluster in %s, and failed last with: %v", s.cfg.To, status.Err)
		}
		return s.incrementsOverdue()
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

func (s *Schedule) pollInterval() time.Duration {
	return min(s.cfg.Every/minPollsPerInterval, maxPollInterval)
}

// recordResult records the result of a poll.
func (s *Schedule) recordResult(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Err = err
	if err != nil {
		s.status.Failed++
		s.cfg.Logger.Warn("backup failed", "to", s.cfg.To.String(), "error", err)
	}
}

// recordNewest records the newest archive, which is zero if there is none. isCurrent means that the archive
// contains all current data.
func (s *Schedule) recordNewest(newest backupstore.File, now time.Time, isCurrent bool) {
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

// listing is the result of one poll of the backup location.
type listing struct {
	// now is the cluster's time.
	now time.Time
	// all holds the files of all clusters. The other lists hold only this cluster's files.
	all backupstore.Listing
	// complete lists all finished archives, newest first. past omits those dated in the future.
	complete, past []backupstore.File
	// increments lists the finished increments, newest first.
	increments []backupstore.File
	// unfinished lists the archives and increments that are being written, or were abandoned.
	unfinished []backupstore.File
}

// newest returns the newest archive that is not dated in the future, or zero if there is none.
func (l listing) newest() backupstore.File {
	if len(l.past) == 0 {
		return backupstore.File{}
	}
	return l.past[0]
}

// poll writes an archive if one is due and it is this node's turn. Otherwise it removes old
// archives, or removes purged agents from one archive. It reports whether it should be called again
// immediately.
func (s *Schedule) poll(ctx context.Context) (more bool, err error) {
	before, able := s.cfg.Turn()
	if !able {
		s.due = time.Time{}
		return false, s.pollOffline(ctx)
	}
	l, unfinished, err := s.list(ctx)
	if err != nil {
		return false, err
	}
	defer func() { s.setSettled(!more && s.due.IsZero()) }()
	s.checkSpace(l)
	growing := s.removeAbandoned(ctx, &s.uploads, unfinished, l.now, s.cfg.Every)
	if growing {
		s.changed = time.Now()
	}
	if err := s.checkLocation(ctx, l); err != nil {
		return false, err
	}
	isCurrent, err := s.checkDue(ctx, l)
	if err != nil || growing {
		return false, err
	}
	if s.key.Match == backupstore.KeyReplaced {
		before += replacedKeyDelay
	}
	wait := time.Duration(2*before) * s.pollInterval()
	if !s.due.IsZero() && time.Since(s.due) >= wait {
		if backupstore.Name(s.cfg.Cluster(), l.now) == l.newest().Name { // names have a resolution of one second
			sleep(ctx, time.Second, nil)
			return true, nil
		}
		return s.writeAndPrune(ctx, l)
	}
	if s.hasIncrementFailed() {
		if _, err := s.freeSpace(ctx, l); err != nil { // continue, because this failure must not delay a purge
			s.cfg.Logger.Warn("failed to remove expired backups", "to", s.cfg.To.String(), "error", err)
		}
	}
	if time.Since(s.pruned) >= s.cfg.Every { // archives expire even while no node writes new ones
		err = s.prune(ctx, l, time.Duration(min(before, 1))*s.cfg.Every)
		return err == nil, err
	}
	if len(s.round.left) == 0 && time.Since(s.changed) < wait {
		return false, nil
	}
	return s.purgeNextArchive(ctx, l, isCurrent)
}

// checkLocation checks that the location has this node's key, and one history.
func (s *Schedule) checkLocation(ctx context.Context, l listing) error {
	if err := s.refreshKey(ctx, l); err != nil {
		return err
	}
	s.checkContinues()
	if s.key.Match == backupstore.KeyNew && s.key.Archive == l.newest() {
		s.requestArchive(l.newest(), "the encryption key has changed; keep the previous key until the earlier backups have expired")
	}
	if err := s.checkHistory(ctx, l); err != nil && ctx.Err() == nil { // the files of other clusters must not stop this cluster's backups
		s.cfg.Logger.Warn("cannot check whether the history of the backups has forked", "to", s.cfg.To.String(), "error", err)
	}
	return nil
}

// pollOffline records the newest archive and the space while the node cannot reach the cluster, as after
// its start. It does not decide whether an archive is due or too old.
func (s *Schedule) pollOffline(ctx context.Context) error {
	l, err := s.listFiles(ctx)
	if err != nil {
		return err
	}
	l.now = time.Now()
	_, l.past = backupstore.SplitAt(l.complete, l.now)
	s.checkSpace(l)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status.Newest.Name == "" {
		s.status.Newest, s.status.Current = l.newest(), l.newest().At
	}
	return nil
}

// listFiles returns a listing without the fields that depend on the time.
func (s *Schedule) listFiles(ctx context.Context) (l listing, err error) {
	if l.all, err = backupstore.ListAll(ctx, s.cfg.To, "", time.Time{}); err != nil {
		return l, err
	}
	own := l.all.Of(s.cfg.Cluster())
	l.complete, l.increments = own.Archives, own.Increments
	l.unfinished = slices.Concat(own.Unfinished, own.UnfinishedIncrements)
	return l, nil
}

// list lists the backup location and reads the cluster's clock.
func (s *Schedule) list(ctx context.Context) (l listing, unfinished []backupstore.File, err error) {
	if l, err = s.listFiles(ctx); err != nil {
		return l, nil, err
	}
	all := l.all.Of(s.cfg.Cluster())
	if l.now, err = s.cfg.Now(ctx); err != nil {
		return l, nil, fmt.Errorf("get the cluster time from the leader: %w", err)
	}
	rewrites := uint64(0)
	for _, f := range l.increments {
		rewrites += f.Rewrites
	}
	if seen := fmt.Sprint(l.complete, rewrites); seen != s.seen {
		s.seen, s.changed = seen, time.Now()
	}
	isGone := func(name string) bool {
		return !slices.ContainsFunc(l.complete, func(f backupstore.File) bool { return f.Name == name })
	}
	maps.DeleteFunc(s.verified, func(name string, _ time.Time) bool { return isGone(name) })
	maps.DeleteFunc(s.positions, func(name string, _ snapshot.Position) bool { return isGone(name) })
	s.removeAbandoned(ctx, &s.incrementUploads, all.UnfinishedIncrements, l.now, s.cfg.Every)
	if s.cfg.Unsaved != nil {
		_, _ = s.findTip(ctx, all, l.now) // ignore an error: the reported backup lag then keeps growing, and the next write reports the cause
	}
	var future []backupstore.File
	future, l.past = backupstore.SplitAt(l.complete, l.now)
	s.warnClockSkew(future, l.now)
	return l, all.Unfinished, nil
}

// checkDue records whether a new archive is due. It reports whether the newest archive is old but
// still contains all of the cluster's data. Until the location holds backupstore.MinKept archives,
// an archive is due even if the data is unchanged, so that no cluster depends on a single file.
func (s *Schedule) checkDue(ctx context.Context, l listing) (isCurrent bool, err error) {
	newest := l.newest()
	isOld := newest.Name == "" || l.now.Sub(newest.At) >= s.cfg.Every
	mustReplace := s.mustReplace(newest)
	if isOld && !mustReplace && len(l.past) >= backupstore.MinKept && (s.due.IsZero() || newest.Name != s.Status().Newest.Name) {
		isCurrent, err = s.isCurrent(ctx, newest)
	}
	s.recordNewest(newest, l.now, isCurrent)
	if (isOld || mustReplace) && !isCurrent && err == nil && s.due.IsZero() {
		s.due = time.Now()
	}
	return isCurrent, err
}

// writeAndPrune writes an archive and removes expired backups. It removes them also if the write fails,
// because the location may be full. It reports whether the next poll should follow immediately.
func (s *Schedule) writeAndPrune(ctx context.Context, l listing) (more bool, _ error) {
	after, writeErr := s.write(ctx)
	if writeErr == nil {
		err := s.prune(ctx, after, 0)
		return err == nil, err
	}
	isFreed, err := s.freeSpace(ctx, l)
	if err = errors.Join(writeErr, err); !isFreed {
		return false, err
	}
	// Return no error, so that Flush waits for the retry.
	s.cfg.Logger.Warn("backup failed; retrying after the removal of expired archives", "to", s.cfg.To.String(), "error", err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Failed++
	return true, nil
}

// write writes an archive, and checks that it can be opened. It returns a listing that contains the
// archive.
func (s *Schedule) write(ctx context.Context) (l listing, _ error) {
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return l, err
	}
	if s.key.Match == backupstore.KeyMissing {
		return l, s.key.Err()
	}
	at, err := s.cfg.Now(ctx) // read the time again, because verifying an archive during the poll may have taken long
	if err != nil {
		return l, err
	}
	s.setSettled(false)
	defer s.openBridge()()
	begun, name := time.Now(), backupstore.Name(s.cfg.Cluster(), at)
	if err := backupstore.Write(ctx, s.cfg.To, name, secrets, func(f io.Writer) error { return s.cfg.Write(ctx, f, at) }); err != nil {
		return l, err
	}
	took := time.Since(begun)
	if l, _, err = s.list(ctx); err != nil {
		return l, err
	}
	i := slices.IndexFunc(l.complete, func(f backupstore.File) bool { return f.Name == name })
	if i < 0 {
		return l, fmt.Errorf("%s: the new archive %s was not found", s.cfg.To, name)
	}
	made := l.complete[i]
	if err := s.check(ctx, made, secrets, false); errors.Is(err, hawser.ErrCorrupt) {
		// Remove the file. Otherwise it would count as a recent archive and delay the next one.
		return l, errors.Join(fmt.Errorf("the new archive cannot be read back: %w", err), s.cfg.To.Remove(ctx, made))
	} else if err != nil {
		return l, fmt.Errorf("check the new archive: %w", err) // keep the archive, because a failed read does not show damage
	}
	s.recordNewest(made, l.now, false)
	s.recordWrite(took)
	s.cfg.Logger.Info("archive written", "to", s.cfg.To.String(), "name", name, "bytes", made.Size, "duration", took.Round(time.Millisecond))
	return l, nil
}

func (s *Schedule) recordWrite(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Took = took
	s.status.Written++
}
