// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/internal/backupstore"
)

// checkHistory records whether the history of the cluster's backups has forked. If readers would take
// the cluster for replaced, it makes an archive due, which shows them that the cluster is alive.
func (s *Schedule) checkHistory(ctx context.Context, l listing) error {
	var lines backupstore.Lines
	cluster := s.cfg.Cluster()
	if s.mayHaveForked(l) {
		secrets, err := s.cfg.Secrets(ctx)
		if err != nil {
			return err
		}
		lines = backupstore.ReadLines(ctx, s.cfg.To, l.all, secrets)
	}
	text := ""
	if conflict := lines.Conflict(cluster); conflict != nil {
		text = fmt.Sprintf("%s: %v", s.cfg.To, conflict)
	} else if lines.Failure() != nil {
		text = s.Status().Forked // the unread file may show the fork, so keep the last result
	}
	if next, ok := lines.Successor(cluster); ok && next.First.Name != s.answered { // answer each file once, because a wrong clock may date it after every answer
		s.answered = next.First.Name
		s.requestArchive(l.newest(), "another cluster claims to replace this cluster")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if text != "" && s.status.Forked == "" {
		s.cfg.Logger.Warn("the history of the backups has forked, so a restore must name a cluster; move the other cluster's backups elsewhere", "to", s.cfg.To.String())
	}
	s.status.Forked = text
	return nil
}

// mayHaveForked reports whether the names in l allow a fork: another cluster has files, or an older
// increment reaches beyond the newest chain.
func (s *Schedule) mayHaveForked(l listing) bool {
	s.mu.Lock()
	end := s.tip.Position.Offset
	s.mu.Unlock()
	return newestForeign(l.all, s.cfg.Cluster()) != "" || end > 0 && slices.ContainsFunc(l.increments, func(f backupstore.File) bool { return f.To > end })
}

// newestForeign returns the name of the newest complete file of another cluster, or "" if there is none.
func newestForeign(l backupstore.Listing, cluster string) (name string) {
	for _, f := range slices.Concat(l.Archives, l.Increments) {
		if f.Cluster != cluster {
			name = max(name, f.Name)
		}
	}
	return name
}

// noticeForeign is called by the writer of increments with a listing of recent files. If another
// cluster has written a file, it starts the next poll early, unless the fork is already known.
func (s *Schedule) noticeForeign(l backupstore.Listing) {
	w := &s.increments
	if name := newestForeign(l, s.cfg.Cluster()); name != w.noticedFile && s.Status().Forked == "" {
		w.noticedFile = name
		signal(s.wake)
	}
}

// checkContinues makes an archive due if the newest archive does not name the cluster that this cluster
// continues. A restore may declare that after the first archive, and readers would see two histories.
func (s *Schedule) checkContinues() {
	s.mu.Lock()
	tip := s.tip
	s.mu.Unlock()
	if s.cfg.Continues != nil && tip.Position.Offset > 0 && tip.Header().Continues != s.cfg.Continues() {
		s.requestArchive(tip.Base, "the cluster has replaced another cluster")
	}
}
