// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup_test

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/internal/backupstore"
)

// droppedContent is a file whose reads fail like a dropped connection.
type droppedContent struct{ content }

func (droppedContent) ReadAt([]byte, int64) (int, error) { return 0, fmt.Errorf("get: %w", io.EOF) }

// Claim: a failure to read the newest archive causes no new archive, unless it lasts so long that
// backups would become overdue.
func TestSchedule_NewestIsUnreadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, names := stocked(0)
		s.idle = true
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(2 * time.Hour)
		s.set(func() { s.unreadable = names[0] })
		time.Sleep(time.Hour)
		if status := n.Status(); status.Written != 0 || status.Err == nil || !strings.Contains(status.Err.Error(), "get: EOF") {
			t.Errorf("after an hour: %+v", status)
		}
		time.Sleep(7 * time.Hour)
		if status := n.Status(); status.Written != 1 || n.Overdue() != "" || !s.has(names[0]) {
			t.Errorf("after eight hours: %+v, %q", status, n.Overdue())
		}
	})
}

// Claim: a node does not report the purges as complete while its listing shows a file that does not
// exist, or while it cannot read a file. It keeps the unreadable file.
func TestSchedule_PurgeIsIncomplete(t *testing.T) {
	for name, fault := range map[string]func(s *memLocation, name string){
		"unreadable": func(s *memLocation, name string) { s.unreadable = name },
		"stale listing": func(s *memLocation, _ string) {
			f, _ := backupstore.NewFile(backupstore.Name(cluster, time.Now().Add(-7*time.Hour)), 1)
			s.phantoms = []backupstore.File{f}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, names := stocked(0)
			s.idle, s.purges = true, 1
			fault(s, names[1])
			n := start(s, 0, 0)
			defer n.Close()
			time.Sleep(13 * time.Hour)
			if status := n.Status(); !status.Purged.IsZero() || status.Unpurged == "" || !s.has(names[1]) {
				t.Errorf("%s: %+v", name, status)
			}
			s.set(func() { s.unreadable, s.phantoms = "", nil })
			time.Sleep(7 * time.Hour)
			if status := n.Status(); status.Purged.IsZero() || status.Unpurged != "" {
				t.Errorf("%s, after the fault: %+v", name, status)
			}
		})
	}
}

// undeletable is a location whose files cannot be removed while its field stuck is set.
type undeletable struct{ *memLocation }

func (u undeletable) Remove(ctx context.Context, f backupstore.File) error {
	var isStuck bool
	if u.set(func() { isStuck = u.stuck }); isStuck {
		return fs.ErrPermission
	}
	return u.memLocation.Remove(ctx, f)
}

// Claim: a node reports a failing expiry although its backups succeed, until the expiry works again.
func TestSchedule_ExpiryFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := stocked(0)
		s.stuck = true
		n := start(s, 0, 0, func(cfg *backup.Config) { cfg.To = undeletable{s} })
		defer n.Close()
		time.Sleep(15 * time.Hour)
		if status := n.Status(); status.Written == 0 || !strings.Contains(status.Unexpired, "permission denied") {
			t.Errorf("during the fault: %+v", status)
		}
		s.set(func() { s.stuck = false })
		time.Sleep(7 * time.Hour)
		if status := n.Status(); status.Unexpired != "" {
			t.Errorf("after the fault: %+v", status)
		}
	})
}
