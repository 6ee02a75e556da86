// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// pollsPerIncrement is the number of checks for a due increment in one interval.
const pollsPerIncrement = 10

// minIdleListInterval is the min time between two listings while no increment is due. They find the
// files of other clusters.
const minIdleListInterval = 10 * time.Second

// CreateIncrement stores an increment with the given header. fill writes its contents.
type CreateIncrement func(h increment.Header, fill func(io.Writer) error) error

// incrementWriter holds the state of the goroutine that writes increments.
type incrementWriter struct {
	// wake starts the next poll early.
	wake chan struct{}
	// due is when the node noticed that an increment is due. That increment would start at the
	// change log position dueAfter.
	due      time.Time
	dueAfter snapshot.Position
	// listed is when the node last listed the location.
	listed time.Time
	// noticedKey and noticedFile identify the last change of key and the last file of another cluster
	// that were reported to the goroutine that writes archives.
	noticedKey, noticedFile string
	uploads                 uploads
}

func (s *Schedule) runIncrements(ctx context.Context) {
	for ctx.Err() == nil {
		err := s.pollIncrements(ctx)
		if ctx.Err() != nil {
			return
		}
		pause := s.cfg.Incremental / pollsPerIncrement
		s.mu.Lock()
		if err != nil && s.incrementErr == nil { // the location may be full, and the next poll frees space
			s.isSettled = false
			signal(s.wake)
		}
		if s.incrementErr = err; err != nil {
			s.status.Failed++
			s.cfg.Logger.Warn("incremental backup failed", "to", s.cfg.To.String(), "error", err)
			pause = s.cfg.Incremental / 2
		}
		s.mu.Unlock()
		sleep(ctx, min(pause, maxPollInterval), s.increments.wake)
	}
}

// hasIncrementFailed reports whether the last attempt to write an increment has failed.
func (s *Schedule) hasIncrementFailed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.incrementErr != nil
}

// retryIncrement repeats a failed increment immediately. It clears the failure, so that Flush waits for
// the retry.
func (s *Schedule) retryIncrement() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.incrementErr = nil
	signal(s.increments.wake)
}

// pollIncrements writes an increment if one is due and it is this node's turn. It lists the backup
// location if the last known backup is old and lacks changes, and otherwise once per interval.
func (s *Schedule) pollIncrements(ctx context.Context) error {
	w := &s.increments
	before, able := s.cfg.Turn()
	if able {
		s.checkContinues()
	}
	s.mu.Lock()
	tip, now, isHurried := s.tip, time.Now().Add(s.skew), s.isHurried
	s.mu.Unlock()
	if isDue, err := s.isIncrementDue(tip, now, isHurried); err != nil || !isDue || !able {
		if w.due = (time.Time{}); able && tip.Base.Name != "" && time.Since(w.listed) >= max(s.cfg.Incremental, minIdleListInterval) {
			_, _ = s.listSince(ctx, tip.ListFrom()) // ignore an error, because no backup is due
		}
		return err
	}
	l, now, err := s.listChain(ctx, tip)
	if err != nil {
		return err
	}
	if tip, err = s.findTip(ctx, l, now); err != nil {
		return err
	}
	if isDue, err := s.isIncrementDue(tip, now, isHurried); err != nil || !isDue {
		return err
	}
	if w.due.IsZero() || w.dueAfter != tip.Position {
		w.due, w.dueAfter = time.Now(), tip.Position
	}
	// Increments may overlap, so the node waits only briefly for a writer that may have been killed.
	growing := s.removeAbandoned(ctx, &w.uploads, l.UnfinishedIncrements, now, minStallTimeout)
	wait := time.Duration(2*before) * min(s.cfg.Incremental/pollsPerIncrement, maxPollInterval)
	if !isHurried && (growing || time.Since(w.due) < wait) {
		return nil
	}
	return s.writeIncrement(ctx, tip, now)
}

// isIncrementDue reports whether the cluster has changes that no backup contains, and the newest
// backup file, tip, is at least one increment interval old. If isHurried is set, the file's age
// does not matter.
func (s *Schedule) isIncrementDue(tip backupstore.Tip, now time.Time, isHurried bool) (bool, error) {
	unsaved, err := s.cfg.Unsaved(tip.Position)
	if err != nil || !unsaved.exists(tip.Position) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.isHurried = false
		return false, err
	}
	return isHurried || tip.Position.Offset == 0 || now.Sub(tip.Last.At) >= s.cfg.Incremental, nil
}

// listChain lists the backup files starting with the archive on which known is based, or all files
// if that archive is gone. It also reads the cluster's clock.
func (s *Schedule) listChain(ctx context.Context, known backupstore.Tip) (l backupstore.Listing, now time.Time, err error) {
	if l, err = s.listSince(ctx, known.ListFrom()); err != nil {
		return l, now, err
	}
	if now, err = s.cfg.Now(ctx); err != nil {
		return l, now, fmt.Errorf("get the cluster time from the leader: %w", err)
	}
	if _, past := backupstore.SplitAt(l.Archives, now); len(past) == 0 && known.Base.Name != "" {
		l, err = s.listSince(ctx, time.Time{})
	}
	return l, now, err
}

// listSince lists the cluster's files, and may omit those dated before since.
func (s *Schedule) listSince(ctx context.Context, since time.Time) (backupstore.Listing, error) {
	s.increments.listed = time.Now()
	l, err := backupstore.ListAll(ctx, s.cfg.To, "", since)
	if err == nil {
		s.noticeForeign(l)
	}
	return l.Of(s.cfg.Cluster()), err
}

// findTip finds and records the last file of the newest backup chain in l. A chain is an archive
// and the increments that continue it.
func (s *Schedule) findTip(ctx context.Context, l backupstore.Listing, now time.Time) (backupstore.Tip, error) {
	s.mu.Lock()
	known := s.tip
	s.skew = time.Until(now)
	s.mu.Unlock()
	tip, err := backupstore.FindTip(ctx, s.cfg.To, l, now, known, s.cfg.Secrets)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tip.Last.Name == known.Last.Name { // if the names differ, another goroutine has recorded a newer backup file meanwhile
		s.tip = tip
	}
	return tip, err
}

// writeIncrement writes an increment that continues the newest backup file, tip. If that file
// cannot be continued, writeIncrement requests a full archive instead.
func (s *Schedule) writeIncrement(ctx context.Context, tip backupstore.Tip, at time.Time) error {
	isLocked := errors.Is(tip.Unreadable, encryption.ErrLocked)
	if tip.Position.Offset == 0 && !isLocked {
		s.requestArchive(tip.Base, "there is no archive that increments can continue")
		return s.extendBridge(ctx, at)
	}
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return err
	}
	if isLocked || !tip.HasKey(secrets) {
		if err := s.noticeKey(tip, secrets); err != nil {
			return err
		}
	}
	if isLocked {
		return s.extendBridge(ctx, at)
	}
	if tip.Length >= backupstore.LongChain {
		s.requestArchive(tip.Base, "the chain is long")
	}
	if tip.Length >= backupstore.MaxChain {
		return fmt.Errorf("%d increments follow %s, which is the limit; the next full archive starts a new chain", tip.Length, tip.Base.Name)
	}
	// An archive without tokens may come from a command of an earlier release whose caller was not an
	// administrator. Its increments then supply the tokens.
	end, err := s.writeAfter(ctx, tip.Position, at, !tip.Header().Access, tip.Secrets(secrets))
	if err != nil {
		return err
	}
	if end.Offset == 0 {
		s.mu.Lock()
		s.outdated = tip.Base.Name
		s.mu.Unlock()
		s.requestArchive(tip.Base, "the node no longer knows the changes since the last backup")
		return s.extendBridge(ctx, at)
	}
	l, now, err := s.listChain(ctx, tip)
	if err == nil {
		_, err = s.findTip(ctx, l, now)
	}
	return err
}

// writeAfter writes and verifies an increment with the changes after the change log position since,
// if there are any. It returns the position at which the changes end, or zero if the node does not
// know those changes.
func (s *Schedule) writeAfter(
	ctx context.Context, since snapshot.Position, at time.Time, withAccess bool, secrets encryption.Secrets,
) (end snapshot.Position, err error) {
	var made backupstore.File
	err = s.cfg.WriteIncrement(ctx, since, at, withAccess, func(h increment.Header, fill func(io.Writer) error) error {
		if end = h.To; h.To == h.From {
			return nil
		}
		made = backupstore.IncrementOf(h)
		return backupstore.Write(ctx, s.cfg.To, made.Name, secrets, fill)
	})
	if err != nil || made.Name == "" {
		return end, err
	}
	if err := backupstore.VerifyIncrement(ctx, s.cfg.To, made, secrets); errors.Is(err, hawser.ErrCorrupt) {
		return end, errors.Join(fmt.Errorf("the new increment cannot be read back: %w", err), s.cfg.To.Remove(ctx, made))
	} else if err != nil {
		return end, err // keep the increment, because another node may already have written the next increment on top of it
	}
	s.cfg.Logger.Debug("increment written", "to", s.cfg.To.String(), "name", made.Name)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Increments++
	return end, nil
}
