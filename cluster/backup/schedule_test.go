// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const cluster = "3f2a9c1d"

// archive is an archive without agents. It is created and read once outside all synctest bubbles,
// because the packer shares channels among its users.
var archive = archiveOf(snapshot.Header{Generation: 1, Revision: 20, CreatedAt: time.Unix(1, 0)})

func archiveOf(h snapshot.Header, items ...snapshot.Item) []byte {
	var b bytes.Buffer
	w, err := snapshot.NewWriter(&b, h)
	for _, item := range items {
		err = errors.Join(err, w.Append(item))
	}
	if err == nil {
		err = w.Close()
	}
	if err == nil {
		_, err = snapshot.Open(bytes.NewReader(b.Bytes()), int64(b.Len()))
	}
	if err != nil {
		panic(err)
	}
	return b.Bytes()
}

// memLocation is an in-memory backup location that uses the test's clock.
type memLocation struct {
	mu    sync.Mutex
	files map[string]*item
	// broken, if set, is returned by every call.
	broken error
	purges uint64
	every  time.Duration // interval between backups; 0 means 6 hours
	// ahead is the offset of the cluster's clock from the nodes' clocks.
	ahead time.Duration
	// idle means that the newest archive contains all of the cluster's data.
	idle bool
	// stuck makes the removal of unfinished files fail. If the field unmeasured is set, the
	// location does not report the sizes of unfinished files.
	stuck      bool
	unmeasured error
	// unreadable names a file whose reads fail like a dropped connection. The listing also contains
	// the files in phantoms, which do not exist.
	unreadable string
	phantoms   []backupstore.File
	// quota is the max total size of the files, or 0 for no limit.
	quota int
}

func (s *memLocation) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// put stores a valid archive with the given date, and returns its name.
func (s *memLocation) put(at time.Time) string {
	name := backupstore.Name(cluster, at)
	s.set(func() {
		s.files[name] = &item{Buffer: *bytes.NewBuffer(bytes.Clone(archive)), shelf: s, complete: true}
	})
	return name
}

func (s *memLocation) has(name string) (there bool) {
	s.set(func() { there = s.files[name] != nil })
	return there
}

// purges is a fake view of the purged agents, and its value is the number of purges. The first
// purge removed the agent named "purged" at revision 15.
type purges uint64

func (p purges) Purges() (uint64, error) { return uint64(p), nil }
func (p purges) Purged(id hawser.AgentID, at hawser.Revision) (bool, error) {
	return p > 0 && id.Name == "purged" && at < 15, nil
}
func (purges) Close() error { return nil }

type item struct {
	bytes.Buffer
	shelf    *memLocation
	complete bool
	changed  time.Time
	writes   int64
}

func (s *memLocation) String() string { return "the shelf" }

func (s *memLocation) List(context.Context) (files []backupstore.File, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, i := range s.files {
		f, _ := backupstore.NewFile(name, int64(i.Len()))
		if !i.complete {
			f.Unfinished, f.Changed, f.Size, f.Unmeasured = name, i.changed, i.writes, s.unmeasured
		}
		files = append(files, f)
	}
	return append(files, s.phantoms...), s.broken
}

func (s *memLocation) Create(_ context.Context, name string) (backupstore.Upload, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files[name] != nil {
		return nil, errors.New("taken: " + name)
	}
	s.files[name] = &item{shelf: s, changed: time.Now()}
	return upload{s.files[name], name}, s.broken
}

func (s *memLocation) Open(_ context.Context, name string) (backupstore.Content, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files[name] == nil {
		return nil, fs.ErrNotExist
	}
	if name == s.unreadable {
		return droppedContent{content{bytes.NewReader(s.files[name].Bytes())}}, nil
	}
	return content{bytes.NewReader(s.files[name].Bytes())}, s.broken
}

func (s *memLocation) Remove(_ context.Context, f backupstore.File) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stuck && f.Unfinished != "" {
		return fs.ErrPermission
	}
	delete(s.files, f.Name)
	return s.broken
}

type upload struct {
	*item
	name string
}

func (u upload) Write(p []byte) (int, error) {
	u.shelf.mu.Lock()
	defer u.shelf.mu.Unlock()
	if u.shelf.quota > 0 && u.shelf.usedLocked()+len(p) > u.shelf.quota {
		return 0, errFull
	}
	u.changed = time.Now()
	u.writes++
	return u.Buffer.Write(p)
}

func (u upload) Commit() error {
	u.shelf.mu.Lock()
	defer u.shelf.mu.Unlock()
	u.complete = true
	return nil
}

func (u upload) Discard() error {
	u.shelf.mu.Lock()
	defer u.shelf.mu.Unlock()
	delete(u.shelf.files, u.name)
	return nil
}

type content struct{ *bytes.Reader }

func (content) Close() error { return nil }

// node is a member with a schedule.
type node struct {
	*backup.Schedule
	// The field before is the number of nodes that get the chance to write an archive before this
	// node. A negative value means that this node cannot write. The field takes is the time that
	// this node needs to write an archive.
	mu     sync.Mutex
	before int
	takes  time.Duration
	fault  error
	rested int
}

func start(s *memLocation, before int, takes time.Duration, options ...func(*backup.Config)) *node {
	n := &node{before: before, takes: takes}
	cfg := backup.Config{
		To: s, Every: cmp.Or(s.every, 6*time.Hour), Keep: 2 * 24 * time.Hour, Logger: slog.New(slog.DiscardHandler),
		Cluster: func() string { return cluster },
		Turn: func() (int, bool) {
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.before, n.before >= 0
		},
		Secrets: func(context.Context) (encryption.Secrets, error) { return nil, nil },
		Now: func(context.Context) (now time.Time, _ error) {
			s.set(func() { now = time.Now().Add(s.ahead) })
			return now, nil
		},
		Unchanged: func(context.Context, *snapshot.Archive) (idle bool, _ error) {
			s.set(func() { idle = s.idle })
			return idle, nil
		},
		Purges: func(context.Context) (known backup.Purges, _ error) {
			s.set(func() { known = purges(s.purges) })
			return known, nil
		},
		Rest: func(ctx context.Context, _ int64) error {
			n.set(func() { n.rested++ })
			async.Sleep(ctx, 10*time.Millisecond)
			return context.Cause(ctx)
		},
		Write: func(ctx context.Context, f io.Writer, _ time.Time) error {
			for end := time.Now().Add(n.takes); time.Now().Before(end); { // the upload grows continuously
				select {
				case <-time.After(time.Minute):
				case <-ctx.Done():
					return ctx.Err()
				}
				_, _ = f.Write(nil)
			}
			n.mu.Lock()
			defer n.mu.Unlock()
			_, err := f.Write(archive)
			return errors.Join(n.fault, err)
		},
	}
	for _, option := range options {
		option(&cfg)
	}
	n.Schedule = backup.Start(cfg)
	return n
}

func (n *node) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

// count returns the number of complete archives.
func (s *memLocation) count(t *testing.T) int {
	t.Helper()
	complete, _, err := backupstore.List(t.Context(), s, cluster)
	if err != nil {
		t.Error(err)
	}
	return len(complete)
}

// The first-ranked node writes every archive, including slow ones. If it is down or cannot write,
// the next node takes over without duplicating an archive.
func TestSchedule_OneNodeWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLocation{files: map[string]*item{}}
		nodes := []*node{start(s, 0, 40*time.Minute), start(s, 1, 0), start(s, 2, 0)}
		written := func(want ...uint64) {
			t.Helper()
			for i, n := range nodes {
				if got := n.Status(); got.Written != want[i] || got.Newest.At.IsZero() || i > 0 && n.Overdue() != "" {
					t.Errorf("node %d: %+v, %q; want %d archives", i, got, n.Overdue(), want[i])
				}
			}
		}
		time.Sleep(19 * time.Hour) // archives are written at hours 0, 6, 12 and 18
		written(4, 0, 0)
		if took := nodes[0].Status().Took; took != 40*time.Minute {
			t.Errorf("it took %v", took)
		}
		nodes[0].Close()
		time.Sleep(6 * time.Hour)
		written(4, 1, 0)
		nodes[1].set(func() { nodes[1].fault = errors.New("no space") })
		time.Sleep(6 * time.Hour)
		written(4, 1, 1)
		if status := nodes[1].Status(); status.Failed == 0 {
			t.Error("the failure is not counted")
		}
		if n := s.count(t); n != 6 {
			t.Errorf("%d archives", n)
		}
		for _, n := range nodes[1:] {
			n.Close()
		}
	})
}

// A dead node's unfinished archive blocks other writers for some minutes, and is then removed. An
// archive dated in the future is ignored.
func TestSchedule_Unfinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLocation{files: map[string]*item{
			backupstore.Name(cluster, time.Now()):                        {changed: time.Now()},
			backupstore.Name(cluster, time.Now().Add(1000*24*time.Hour)): {complete: true},
		}}
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(9 * time.Minute)
		if n.Status().Written != 0 {
			t.Error("it wrote beside another one")
		}
		time.Sleep(10 * time.Minute)
		if _, unfinished, err := backupstore.List(t.Context(), s, cluster); n.Status().Written != 1 || len(unfinished) > 0 || err != nil {
			t.Errorf("%+v, %v unfinished, %v", n.Status(), unfinished, err)
		}
	})
}

// Archives are removed when they are too old. If no archive can be written, the failure and its
// reason are eventually reported, and the last valid archives stay.
func TestSchedule_PrunesAndReportsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &memLocation{files: map[string]*item{}}
		n := start(s, 0, 0)
		defer n.Close()
		time.Sleep(10*24*time.Hour + time.Hour)
		if count := s.count(t); count < 8 || count > 9 || n.Overdue() != "" {
			t.Errorf("%d archives of two days, %q", count, n.Overdue())
		}
		n.set(func() { n.fault = errors.New("the disk is full") })
		time.Sleep(7 * time.Hour)
		if n.Overdue() != "" {
			t.Error("too early: " + n.Overdue())
		}
		time.Sleep(100 * time.Hour)
		if text := n.Overdue(); !strings.Contains(text, "the shelf was begun") || !strings.Contains(text, "the disk is full") {
			t.Errorf("%q", text)
		}
		if count := s.count(t); count != backupstore.MinKept {
			t.Errorf("%d archives are left", count)
		}
		n.set(func() { n.fault = nil })
		time.Sleep(7 * time.Hour)
		if text := n.Overdue(); text != "" || s.count(t) != 3 {
			t.Errorf("%q, %d archives", text, s.count(t))
		}
	})
}

// A location that has never worked is reported within minutes, and not only after 1.5 intervals.
func TestSchedule_ReportsAFailedFirstArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(&memLocation{files: map[string]*item{}}, 0, 0, func(cfg *backup.Config) {
			cfg.To = backupstore.Directory(t.TempDir() + "/missing")
		})
		defer n.Close()
		time.Sleep(5 * time.Minute)
		if text := n.Overdue(); !strings.Contains(text, "no archive") || !strings.Contains(text, "missing") {
			t.Errorf("Overdue() = %q, want the missing location", text)
		}
	})
}
