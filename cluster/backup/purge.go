// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/snapshot"
)

// Purges is a point-in-time view of the purged agents. The caller must close it.
type Purges interface {
	// Purges returns the total number of purges so far.
	Purges() (uint64, error)
	// Purged reports whether the agent's data as of the given revision has since been purged.
	Purged(agent hawser.AgentID, at hawser.Revision) (bool, error)
	Close() error
}

// purgeRound is one pass that removes purged agents from archives. It skips the newest archive,
// which was written after the purges that the round covers.
type purgeRound struct {
	after   string    // name of the newest archive
	current time.Time // cluster time at which the newest archive contained all data
	begun   time.Time
	count   uint64             // total number of agent purges in the cluster when the round began
	left    []backupstore.File // increments and archives not yet checked
	// missed counts the files that had been renamed or removed since the listing. Another round must
	// then follow, because a renamed file may still contain purged agents.
	missed int
	// clean maps an archive's name to the total number of purges at the time when the archive was
	// found to contain no purged agents. stuck maps each archive that still contains purged agents
	// to the error that prevented its rewrite.
	clean map[string]uint64
	stuck map[string]error
}

// beginRound starts a round of removing purged agents from the cluster's increments and archives,
// including the files that are dated in the future.
func (s *Schedule) beginRound(ctx context.Context, l listing) error {
	purges, err := s.cfg.Purges(ctx)
	if err != nil {
		return err
	}
	count, err := purges.Purges()
	if err = errors.Join(err, purges.Close()); err != nil {
		return err
	}
	next := purgeRound{after: l.newest().Name, current: s.Status().Current, begun: time.Now(), count: count, clean: map[string]uint64{}, stuck: map[string]error{}}
	if s.round.missed > 0 {
		next.begun = s.round.begun // the new round completes the previous one
	}
	if count > 0 {
		for _, f := range slices.Concat(l.increments, l.complete) {
			switch {
			case f.Name == next.after:
			case s.round.clean[f.Name] == count:
				next.clean[f.Name] = count
			default:
				next.left = append(next.left, f)
			}
		}
	}
	s.round = next
	return nil
}

// purgeNextArchive removes permanently deleted agents from one archive or from some increments, and
// reports whether more files remain. isCurrent means that no new archive was written because the newest archive is
// still up to date. A new pass over the archives starts in that case too, as it does after a new
// archive.
func (s *Schedule) purgeNextArchive(ctx context.Context, l listing, isCurrent bool) (more bool, err error) {
	isNew := s.round.missed > 0 || s.round.after != l.newest().Name || isCurrent && time.Since(s.round.begun) >= s.cfg.Every
	if len(s.round.left) == 0 && len(l.past) > 0 && isNew {
		err = s.beginRound(ctx, l)
	}
	defer s.updatePurgeStatus()
	r := &s.round
	if err != nil || len(r.left) == 0 {
		return false, err
	}
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return false, err
	}
	purges, err := s.cfg.Purges(ctx)
	if err != nil {
		return false, err
	}
	purge := backupstore.Purge{Secrets: secrets, Pause: s.cfg.Rest, Reserve: s.cfg.Reserve, Gone: func(of snapshot.Header, agent hawser.AgentID) (bool, error) {
		return purges.Purged(agent, of.Revision)
	}}
	for begun, isSmall := time.Now(), true; isSmall && len(r.left) > 0 && time.Since(begun) < maxPurgeStep; r.left = r.left[1:] {
		if isSmall = r.left[0].IsIncrement(); s.purgeFile(ctx, purge, r.left[0]) != nil {
			break
		}
	}
	err = errors.Join(ctx.Err(), purges.Close())
	return err == nil && len(r.left) > 0, err
}

// maxPurgeStep is the time after which a node interrupts the removal of purged agents from
// increments, to check whether a backup is due.
const maxPurgeStep = 30 * time.Second

// purgeFile removes the purged agents from one backup file, and records the result in the current
// pass over the files (s.round). It fails only if ctx is done.
func (s *Schedule) purgeFile(ctx context.Context, purge backupstore.Purge, f backupstore.File) error {
	r := &s.round
	made, err := purge.In(ctx, s.cfg.To, f)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case backupstore.IsStale(err): // another node is rewriting the archive, or the archive was removed as too old
		r.missed++
	case err != nil:
		r.stuck[f.Name] = err
		s.cfg.Logger.Warn("archive still has purged agents", "to", s.cfg.To.String(), "name", f.Name, "error", err)
	default:
		r.clean[made.Name] = r.count
		if made.Name != f.Name {
			s.cfg.Logger.Info("removed purged agents from an archive", "to", s.cfg.To.String(), "name", f.Name, "now", made.Name)
		}
	}
	return nil
}

// updatePurgeStatus updates the status with the progress and problems of removing permanently
// deleted agents from the archives.
func (s *Schedule) updatePurgeStatus() {
	r, text := &s.round, ""
	if names := slices.Sorted(maps.Keys(r.stuck)); len(names) > 0 {
		text = fmt.Sprintf("%d archives in %s still have agents that were purged. %s: %v", len(names), s.cfg.To, names[0], r.stuck[names[0]])
	} else if since := time.Since(r.begun); len(r.left)+r.missed > 0 && since > 2*s.cfg.Every {
		text = fmt.Sprintf("for %v it has been taking purged agents out of the archives in %s, and %d are left", since.Round(time.Minute), s.cfg.To, len(r.left)+r.missed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status.Unpurged = text; len(r.left)+len(r.stuck)+r.missed == 0 {
		s.status.Purged = r.current
	}
}
