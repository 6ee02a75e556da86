// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"cmp"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
)

// requestArchive makes an archive due early, to follow the archive newest. The request lapses if a newer
// archive exists by the next poll.
func (s *Schedule) requestArchive(newest backupstore.File, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replace != newest.Name {
		s.cfg.Logger.Info("a full archive is due early", "to", s.cfg.To.String(), "reason", reason)
	} else if time.Since(s.requested) < cmp.Or(s.cfg.Incremental, s.cfg.Every) {
		return
	}
	s.replace, s.isSettled, s.requested = newest.Name, false, time.Now()
	signal(s.wake)
}

// mustReplace reports whether an archive was requested to follow the archive newest.
func (s *Schedule) mustReplace(newest backupstore.File) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replace != "" && s.replace == newest.Name
}
