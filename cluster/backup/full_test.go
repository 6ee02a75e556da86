// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

var errFull = errors.New("the location is full")

func (s *memLocation) usedLocked() (size int) {
	for _, f := range s.files {
		size += f.Len()
	}
	return size
}

// filled returns a full location with n archives, and their names, newest first. The newest archive has
// the given age.
func filled(n int, age time.Duration) (s *memLocation, names []string) {
	s = &memLocation{files: map[string]*item{}}
	for i := range n {
		names = append(names, s.put(time.Now().Add(-age-time.Duration(i)*6*time.Hour)))
	}
	s.quota = s.usedLocked()
	return s, names
}

// Claim: a node that starts with a lower retention time frees a full location and writes its archive
// without waiting for another poll, even if the expired archives are much smaller than the new one.
func TestSchedule_FullLocationRecovers(t *testing.T) {
	for name, oldSize := range map[string]int{"equal archives": len(archive), "small old archives": len(archive) / 10} {
		synctest.Test(t, func(t *testing.T) {
			s, names := filled(40, 7*time.Hour)
			for _, old := range names[10:] {
				s.files[old].Truncate(oldSize)
			}
			s.quota = s.usedLocked()
			n := start(s, 0, 0)
			defer n.Close()
			for n.Flush() {
				time.Sleep(time.Millisecond)
			}
			if status := n.Status(); status.Written != 1 || status.Failed != 1 || status.Err != nil || s.left(names[:10]) != 10 {
				t.Errorf("%s: %+v; %d of the newest 10 archives are left", name, status, s.left(names[:10]))
			}
		})
	}
}

// Claim: failing writes do not speed up the removal, and never remove the three newest valid archives.
func TestSchedule_FullLocationKeepsLastArchives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, names := filled(12, 32*day)
		s.quota = 1
		s.files[names[0]].Buffer = *bytes.NewBuffer(archive[:len(archive)-1])
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(5 * time.Hour)
		if left := s.left(names); left != 8 {
			t.Errorf("%d of 12 archives are left after 60 failures in one interval, want 8", left)
		}
		time.Sleep(10 * day)
		kept := names[:1+backupstore.MinKept]
		if s.left(kept) != len(kept) || s.count(t) != len(kept) || !errors.Is(n.Status().Err, errFull) {
			t.Errorf("%d archives are left, %d of them among the newest: %+v", s.count(t), s.left(kept), n.Status())
		}
	})
}

// continuable is an archive that ends at the change log position archived.
var (
	archived    = snapshot.Position{Offset: 10, Time: 1}
	continuable = archiveOf(snapshot.Header{Generation: 1, Revision: 20, CreatedAt: time.Unix(1, 0), Position: archived})
)

// withOneChange enables increments for a cluster that has one change after the position archived.
func withOneChange(cfg *backup.Config) {
	h := increment.Header{Generation: 1, Revision: 21, From: archived, To: snapshot.Position{Offset: 11, Time: 2}}
	_, _ = hex.Decode(h.ClusterID[:], []byte(cluster))
	cfg.Incremental = time.Minute
	cfg.Unsaved = func(snapshot.Position) (backup.Unsaved, error) { return backup.Unsaved{Position: h.To}, nil }
	cfg.WriteIncrement = func(_ context.Context, _ snapshot.Position, at time.Time, _ bool, create backup.CreateIncrement) error {
		h.CreatedAt = at
		return create(h, func(out io.Writer) error {
			w, err := increment.NewWriter(out, h)
			if err != nil {
				return err
			}
			return w.Close()
		})
	}
}

// Claim: a failed increment frees a full location, although no archive is due for hours.
func TestSchedule_FullLocationRecoversForIncrements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, names := filled(12, time.Hour)
		s.files[names[0]].Buffer = *bytes.NewBuffer(continuable)
		s.quota = s.usedLocked()
		n := start(s, 0, 0, withOneChange)
		defer n.Close()
		time.Sleep(10 * time.Second)
		if status := n.Status(); status.Increments != 1 || status.Failed == 0 || status.Written != 0 || s.left(names[:8]) != 8 {
			t.Errorf("%+v; %d of the newest 8 archives are left", status, s.left(names[:8]))
		}
	})
}
