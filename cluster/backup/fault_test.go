// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup_test

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
