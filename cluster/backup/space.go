// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// minArchives is the number of archives that never expire.
	minArchives = 3
	// spareArchives covers an archive that is being written or purged, and the oldest archive, which
	// stays until its increments have expired.
	spareArchives = 2
)

// checkSpace records whether the backup directory can hold the schedule. A bucket reports no capacity.
func (s *Schedule) checkSpace(l listing) {
	dir, isDirectory := s.cfg.To.(backupstore.Directory)
	if !isDirectory {
		return
	}
	text := ""
	if free, total, err := disk.Space(disk.OS, string(dir)); err == nil && total > 0 { // not every file system reports its space
		text = l.describeShortage(s.cfg, float64(free))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.TooSmall = text
}

// describeShortage returns "" if the cluster's files and the free bytes together can hold the schedule,
// at the size of the newest archive. Otherwise it describes the problem.
func (l listing) describeShortage(cfg Config, free float64) string {
	if len(l.past) == 0 {
		return ""
	}
	archives := len(l.complete) + spareArchives // without expiry, no space is ever enough
	if cfg.Keep > 0 {
		archives = max(int(cfg.Keep/cfg.Every), minArchives) + spareArchives
	}
	available := free + bytesBetween(l.complete, time.Time{}, l.now) + bytesBetween(l.increments, time.Time{}, l.now)
	each := float64(l.past[0].Size)
	if len(l.past) > 1 {
		each += bytesBetween(l.increments, l.past[1].At, l.past[0].At)
	}
	need := float64(archives) * each
	if cfg.Keep == 0 {
		need = available - free + spareArchives*each
	}
	if need <= available {
		return ""
	}
	return fmt.Sprintf("the backup schedule needs about %.0f MB for %d archives and their increments, but %s can hold only %.0f MB: add space, raise backup-every, or lower backup-keep",
		need/1e6, archives, cfg.To, available/1e6)
}

// bytesBetween returns the size of the files that were begun after from, and not after to.
func bytesBetween(files []backupstore.File, from, to time.Time) (size float64) {
	for _, f := range files {
		if f.At.After(from) && !f.At.After(to) {
			size += float64(f.Size)
		}
	}
	return size
}
