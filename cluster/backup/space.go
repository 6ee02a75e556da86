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
	used := totalBytes(l.complete) + totalBytes(l.increments)
	available := free + used + totalBytes(l.unfinished)
	archiveSize := float64(l.past[0].Size)
	incrementsSize := l.incrementBytesPer(cfg.Every)
	archives := len(l.complete) + spareArchives // without expiry, no space is ever enough
	need := used + spareArchives*(archiveSize+incrementsSize)
	if cfg.Keep > 0 {
		archives = archivesHeld(cfg.Keep, l.archiveInterval(cfg.Every))
		need = float64(archives)*archiveSize + float64(archivesHeld(cfg.Keep, cfg.Every))*incrementsSize
	}
	if need <= available {
		return ""
	}
	return fmt.Sprintf("the backup schedule needs about %.0f MB for %d archives and their increments, but %s can hold only %.0f MB: add space, raise backup-every, or lower backup-keep",
		need/1e6, archives, cfg.To, available/1e6)
}

// archivesHeld returns the number of archives in a location that gains one per interval.
func archivesHeld(keep, interval time.Duration) int {
	return max(int(keep/interval), minArchives) + spareArchives
}

// archiveInterval returns the expected time between two archives. It exceeds every if the cluster
// was idle, which includes the time since the newest archive.
func (l listing) archiveInterval(every time.Duration) time.Duration {
	if len(l.past) < minArchives {
		return every
	}
	oldest := l.past[len(l.past)-1]
	return max(every, l.now.Sub(oldest.At)/time.Duration(len(l.past)))
}

// incrementBytesPer returns the mean size of the increments that are written in one interval.
func (l listing) incrementBytesPer(interval time.Duration) float64 {
	if len(l.increments) == 0 {
		return 0
	}
	oldest := l.increments[len(l.increments)-1]
	span := max(interval, l.now.Sub(oldest.At))
	return totalBytes(l.increments) * (float64(interval) / float64(span))
}

func totalBytes(files []backupstore.File) (size float64) {
	for _, f := range files {
		size += float64(f.Size)
	}
	return size
}
