// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/storage/iofault"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// MinKept is the number of valid archives that are kept regardless of age.
	MinKept = 3
	// maxChecked is the maximum number of archives that Prune checks while it looks for MinKept
	// valid archives.
	maxChecked = 10
)

var errCopies = errors.New("the others are copies of the same archives")

// Prune is a policy for removing old archives. It never removes all archives based on dates alone,
// because any clock can be wrong.
type Prune struct {
	// Before is the cutoff. Archives started earlier have expired.
	Before time.Time
	// Span limits how much one call of [Prune.In] removes. The call removes only archives that
	// started at most Span after the oldest archive that it removes.
	Span time.Duration
	// MinBytes overrides Span. The call continues to remove expired archives until their sizes add up
	// to MinBytes.
	MinBytes int64
	// Gap is the longest normal interval between archives. An archive followed by a longer gap is
	// the only backup for that period, so it is kept until its successor expires.
	Gap time.Duration
	// Check returns an error if an archive is invalid. If thorough is set, Check must verify every
	// byte. Prune sets thorough when few archives will remain. If the error is an [iofault.Error],
	// the archive's validity is unknown, and Prune removes nothing.
	Check func(f File, thorough bool) error
	// Secrets decrypt the headers by which Prune recognizes the copy that a purge has written.
	Secrets encryption.Secrets
}

// In removes expired archives from place, oldest first. It keeps the three newest valid archives
// and everything newer. The files must belong to one cluster, be sorted newest first, and have no
// future dates. The result left counts the expired archives that were kept only because of Span.
//
// An archive and the copy that a purge has written count as one archive. If In keeps one of these
// files, it keeps both, because the purge is about to remove the original.
func (p Prune) In(ctx context.Context, place Place, files []File) (removed, left int, err error) {
	young := slices.IndexFunc(files, func(f File) bool { return f.At.Before(p.Before) })
	if young > 0 && files[young-1].At.Sub(files[young].At) > p.Gap {
		young++
	}
	if young < 0 || young == len(files) || len(files) <= MinKept {
		return 0, 0, nil
	}
	stay, err := p.spare(ctx, place, files, young < maxChecked)
	if err != nil {
		return 0, 0, err
	}
	old := files[max(young, stay):]
	if kept := len(files) - len(old); kept > 0 && len(old) > 0 && p.isSameArchive(ctx, place, files[kept-1], old[0]) {
		old = old[1:]
	}
	var oldest time.Time // start time of the first archive that was removed; a failed removal does not set it, so it cannot prevent later removals
	var freed int64
	for i, f := range slices.Backward(old) {
		if removed > 0 && f.At.Sub(oldest) >= p.Span && freed >= p.MinBytes {
			return removed, i + 1, err
		}
		if failed := place.Remove(ctx, f); failed != nil {
			if err = cmp.Or(err, failed); ctx.Err() != nil {
				break
			}
			continue
		}
		freed += f.Size
		if removed++; removed == 1 {
			oldest = f.At
		}
	}
	return removed, 0, err
}

// spare returns the number of files, counted from the newest, that must be kept so that MinKept
// valid archives remain.
func (p Prune) spare(ctx context.Context, place Place, files []File, thorough bool) (int, error) {
	var fault error   // of the first invalid file
	var previous File // the last valid file
	valid := 0
	for i, f := range files {
		if i == maxChecked {
			return 0, fmt.Errorf("old archives were not removed, because fewer than %d of the newest %d are valid: %w", MinKept, maxChecked, cmp.Or(fault, errCopies))
		}
		if err := p.Check(f, thorough); iofault.Is(err) {
			return 0, fmt.Errorf("old archives were not removed, because a newer archive could not be read: %w", err)
		} else if err != nil {
			fault = cmp.Or(fault, err)
			continue
		}
		if valid == 0 || !p.isSameArchive(ctx, place, previous, f) {
			valid++
		}
		if previous = f; valid == MinKept {
			return i + 1, nil
		}
	}
	return len(files), nil
}

// isSameArchive reports whether two files may be an archive and its copy from [Purge.In], which has
// the same header and an adjacent name. It returns true if it cannot read a header, so that more
// files stay.
func (p Prune) isSameArchive(ctx context.Context, place Place, newer, older File) bool {
	if newer.At.Sub(older.At) > time.Second {
		return false
	}
	a, errNewer := ArchiveHeader(ctx, place, newer, p.Secrets)
	b, errOlder := ArchiveHeader(ctx, place, older, p.Secrets)
	return errNewer != nil || errOlder != nil || a == b
}

// PruneIncrements removes old increments of a cluster, oldest first. It removes those that are
// dated earlier than the argument before and that no remaining full archive can be continued with.
// It compares change log positions, so a wrong clock cannot make it break a chain. It removes
// nothing while an archive cannot be read. The function position returns the position of an
// archive.
func PruneIncrements(ctx context.Context, place Place, cluster string, before time.Time, position func(File) (snapshot.Position, error)) (removed int, err error) {
	var l Listing
	oldest := uint64(math.MaxUint64)
	for range 2 { // one listing can miss an archive while a purge renames it
		if l, err = ListAll(ctx, place, cluster, time.Time{}); err != nil || len(l.Increments) == 0 {
			return 0, err
		}
		for _, f := range l.Archives {
			p, err := position(f)
			if isUnreadable(err) || errors.Is(err, fs.ErrNotExist) {
				return 0, nil
			}
			if err != nil {
				return 0, err
			}
			if p.Offset > 0 {
				oldest = min(oldest, p.Offset)
			}
		}
	}
	for _, f := range slices.Backward(l.Increments) {
		if oldest == math.MaxUint64 || f.To > oldest || !f.At.Before(before) {
			continue
		}
		if err := place.Remove(ctx, f); err != nil {
			return removed, err
		}
		removed++
	}
	return removed, nil
}
