// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/snapshot"
)

const day = 24 * time.Hour

// otherHeader is the beginning of an archive of another revision.
var otherHeader = archiveOf(snapshot.Header{Generation: 1, Revision: 21, CreatedAt: time.Unix(1, 0)})[:len(archive)-88]

// stocked returns a location with eight archives from the last two days, written by a cluster whose
// clock is ahead of the nodes' clocks. The next archive is due in an hour.
func stocked(ahead time.Duration) (s *memLocation, names []string) {
	s = &memLocation{files: map[string]*item{}, ahead: ahead}
	for i := range 8 {
		names = append(names, s.put(time.Now().Add(ahead-5*time.Hour-time.Duration(i)*6*time.Hour)))
	}
	return s, names
}

func (s *memLocation) left(names []string) (n int) {
	for _, name := range names {
		if s.has(name) {
			n++
		}
	}
	return n
}

// A node with a skewed clock schedules and dates archives by the cluster's clock, and removes no
// archive that is recent by either clock.
func TestSchedule_OwnClockIsWrong(t *testing.T) {
	for wrongBy, wantLeft := range map[time.Duration]int{32 * day: 7, -32 * day: 8} {
		synctest.Test(t, func(t *testing.T) {
			s, names := stocked(-wrongBy)
			n := start(s, 0, 0)
			defer n.Close()
			time.Sleep(50 * time.Minute)
			if status := n.Status(); status.Written != 0 || status.Newest.Name != names[0] {
				t.Errorf("wrong by %v, before it is due: %+v", wrongBy, status)
			}
			time.Sleep(time.Hour)
			status := n.Status()
			if age := time.Now().Add(-wrongBy).Sub(status.Newest.At); status.Written != 1 || age < 0 || age > time.Hour || n.Overdue() != "" {
				t.Errorf("wrong by %v: %+v, %q", wrongBy, status, n.Overdue())
			}
			time.Sleep(6 * time.Hour)
			if left := s.left(names); left != wantLeft {
				t.Errorf("wrong by %v: %d of 8 archives are left", wrongBy, left)
			}
		})
	}
}

// When all clocks jump, which looks like a long downtime, old archives are removed a few at a time.
// The three newest valid archives stay, and a damaged archive does not count among them.
func TestSchedule_AllClocksJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, names := stocked(0)
		s.files[names[0]].Bytes()[len(archive)-20] ^= 1
		time.Sleep(32 * day)
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(time.Hour)
		if left := s.left(names); n.Status().Written != 1 || left != 4 {
			t.Errorf("after one archive %d are left: %+v", left, n.Status())
		}
		s.set(func() { s.idle = true })
		time.Sleep(10 * day)
		if s.left(names[:3]) != 3 || s.count(t) != 4 {
			t.Errorf("%d archives are left, %d of the newest old ones", s.count(t), s.left(names[:3]))
		}
	})
}

// Archives dated in the future are reported and kept. They neither delay a new archive nor cause
// another to be removed.
func TestSchedule_ArchivesFromTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLocation{files: map[string]*item{}}
		var old, future []string
		for i := range 3 {
			old = append(old, s.put(time.Now().AddDate(0, 0, -10-i)))
			future = append(future, s.put(time.Now().AddDate(i, 0, 0).Add(30*time.Minute)))
		}
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(time.Minute)
		if status := n.Status(); status.Written != 1 || !strings.Contains(status.Ahead, future[2]) || s.left(future) != 3 || s.left(old[:2]) != 2 {
			t.Errorf("%+v; %d and %d archives are left", status, s.left(future), s.left(old))
		}
	})
}

// While the data is unchanged, no archive is written, none is overdue, and the last archives stay.
// A change, or damage to the newest archive, makes one node write a new archive.
func TestSchedule_Unchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, names := stocked(0)
		s.idle = true
		nodes := []*node{start(s, 0, 0), start(s, 1, 0)}
		defer nodes[0].Close()
		defer nodes[1].Close()
		want := func(when string, written uint64) {
			t.Helper()
			for i, n := range nodes {
				if status := n.Status(); status.Written != written*uint64(1-i) || n.Overdue() != "" || time.Since(status.Current) > 7*time.Hour {
					t.Errorf("%s, node %d: %+v, %q", when, i, status, n.Overdue())
				}
			}
		}
		time.Sleep(10*day + time.Minute)
		want("idle", 0)
		if s.count(t) != 3 || s.left(names[:3]) != 3 {
			t.Errorf("%d archives are left", s.count(t))
		}
		s.set(func() { s.idle = false })
		want("just changed", 0)
		time.Sleep(time.Hour)
		want("changed", 1)
		s.set(func() { s.idle = true })
		time.Sleep(day)
		want("idle again", 1)
		// Replace the header of the newest archive, so that the SHA-256 in its trailer no longer
		// matches. Only a full verification detects that damage.
		s.set(func() { copy(s.files[nodes[0].Status().Newest.Name].Bytes(), otherHeader) })
		time.Sleep(7 * time.Hour)
		want("damaged", 2)
	})
}

// If a user makes a mistake after a long idle period, the last archive before the mistake is kept
// for the usual retention time, although its date is too old.
func TestSchedule_KeepsTheStateOfAnIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, names := stocked(0)
		s.idle = true
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(10*day + time.Minute)
		s.set(func() { s.idle = false })
		time.Sleep(2*day - time.Hour)
		if !s.has(names[0]) || s.left(names) != 1 {
			t.Errorf("is the last archive of the idle time there? %v; %d old ones are", s.has(names[0]), s.left(names))
		}
		if time.Sleep(14 * time.Hour); s.has(names[0]) {
			t.Error("it stays for longer than the archive after it")
		}
	})
}

// An idle cluster writes archives until there are three.
func TestSchedule_UnchangedFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLocation{files: map[string]*item{}, idle: true}
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(3 * day)
		if n.Status().Written != 3 || s.count(t) != 3 {
			t.Errorf("%d archives, %+v", s.count(t), n.Status())
		}
	})
}

// A leftover upload delays the next archive only by minutes, regardless of the upload's date. This
// holds even if the node can neither read the upload's size nor remove it. An upload of unknown
// size may still be growing, so the node keeps it for a day.
func TestSchedule_Leftovers(t *testing.T) {
	for name, test := range map[string]struct {
		s       *memLocation
		dated   time.Duration
		removed time.Duration
	}{
		"from the future": {&memLocation{}, 32 * day, time.Hour},
		"unmeasured":      {&memLocation{unmeasured: errors.New("denied")}, 0, 25 * time.Hour},
		"stuck":           {&memLocation{stuck: true}, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, leftover := test.s, backupstore.Name(cluster, time.Now().Add(-time.Minute))
			s.files = map[string]*item{leftover: {changed: time.Now().Add(test.dated)}}
			n := start(s, 0, 0)
			defer n.Close()
			time.Sleep(16 * time.Minute)
			if status := n.Status(); status.Written != 1 || status.Failed != 0 || s.unmeasured != nil && !s.has(leftover) {
				t.Errorf("%s: %+v", name, status)
			}
			if time.Sleep(test.removed); s.has(leftover) != s.stuck {
				t.Errorf("%s: is it there? %v", name, s.has(leftover))
			}
		})
	}
}

// A node does not remove a growing upload, however old the location's clock makes it look.
func TestSchedule_GrowingUploadStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := backupstore.Name(cluster, time.Now())
		s := &memLocation{files: map[string]*item{name: {changed: time.Now().Add(-32 * day)}}}
		n := start(s, 1, 0)
		defer n.Close()
		for range 60 {
			time.Sleep(time.Minute)
			s.set(func() {
				if up := s.files[name]; up != nil {
					up.writes++
				}
			})
		}
		if !s.has(name) || n.Status().Written != 0 {
			t.Errorf("is it there? %v; %+v", s.has(name), n.Status())
		}
	})
}
