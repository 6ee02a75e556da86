// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// refusingFS fails the operations named in refuse with errno. Like the kernel, it returns a bare
// errno, without an *fs.PathError, for an allocation on a full disk.
type refusingFS struct {
	refuse atomic.Pointer[string]
	errno  syscall.Errno
}

func newRefusingFS(errno syscall.Errno) *refusingFS {
	f := &refusingFS{errno: errno}
	f.set("")
	return f
}

func (f *refusingFS) set(call string) { f.refuse.Store(&call) }

func (f *refusingFS) hook(call string, _ int) error {
	if *f.refuse.Load() == call {
		return f.errno
	}
	return nil
}

// checkSystem fails the test unless err is a fatal error that wraps errno, includes advice, and
// does not report corruption.
func checkSystem(t *testing.T, err error, errno syscall.Errno) {
	t.Helper()
	he, ok := errors.AsType[*halt.Error](err)
	if !ok || he.Reason == halt.Damaged || !errors.Is(err, errno) {
		t.Fatalf("want a reason to stop because of %q that is no damage, got: %v", errno, err)
	}
	if !strings.Contains(err.Error(), "then restart the node") {
		t.Errorf("no advice: %v", err)
	}
}

// Claim: an operating system error while opening a log does not count as corruption, and the next
// open succeeds once the cause is fixed. That holds for a new log and for one with several files.
func TestLogStore_RefusedCallsAreNoDamage(t *testing.T) {
	for _, tt := range []struct {
		call  string
		errno syscall.Errno
		old   bool // whether the directory already has a log
	}{
		{"create", syscall.ENOSPC, false},
		{"list", syscall.EACCES, false},
		{"open", syscall.EACCES, true},
		{"open", syscall.EMFILE, true},
		{"list", syscall.ENFILE, true},
		{"read", syscall.EIO, true},
	} {
		t.Run(tt.call+" "+tt.errno.Error(), func(t *testing.T) {
			refusing := newRefusingFS(tt.errno)
			c := logConfig(t, shmDir(t), LogWAL)
			c.FS = hooked(refusing.hook)
			last := uint64(0)
			if tt.old {
				last = 40
				l := mustOpenLog(t, c)
				l.store(t, entries(1, last, 1, 5000))
				if err := l.Close(); err != nil {
					t.Fatal(err)
				}
			}
			refusing.set(tt.call)
			_, err := openTestLog(t, c)
			checkSystem(t, err, tt.errno)
			refusing.set("")
			l := mustOpenLog(t, c)
			defer func() { _ = l.Close() }()
			if _, end := l.bounds(); end != last {
				t.Fatalf("the log ends at %d, not %d", end, last)
			}
			l.store(t, entries(last+1, last+40, 1, 5000))
		})
	}
}

// Claim: if the disk is full when the log needs a new segment, the node stops and reports the
// cause. Once space is free, the log continues with every acknowledged entry.
func TestLogStore_FullDiskWhileAFileIsFilled(t *testing.T) {
	refusing := newRefusingFS(syscall.ENOSPC)
	c := logConfig(t, shmDir(t), LogWAL)
	c.FS = hooked(refusing.hook)
	l := mustOpenLog(t, c)
	refusing.set("create")
	acknowledged := uint64(0)
	var err error
	for err == nil {
		if err = l.StoreLog(entries(acknowledged+1, acknowledged+1, 1, 5000)[0]); err == nil {
			acknowledged++
		}
	}
	checkSystem(t, err, syscall.ENOSPC)
	if l.halts.reason() != halt.Log {
		t.Errorf("halted with %v", l.halts.reason())
	}
	_ = l.Close()
	_, err = openTestLog(t, c) // the disk is still full
	checkSystem(t, err, syscall.ENOSPC)
	if err := CheckQuarantine(disk.OS, c.Dir); err != nil {
		t.Fatal(err)
	}
	refusing.set("")
	l = mustOpenLog(t, c)
	defer func() { _ = l.Close() }()
	_, last := l.bounds()
	if last < acknowledged {
		t.Fatalf("the log ends at %d, but entry %d was acknowledged", last, acknowledged)
	}
	l.store(t, entries(last+1, last+40, 2, 5000))
}

// Claim: a read that fails while the node runs stops it, and leaves its directory usable.
func TestLogStore_FailedReadIsNoDamage(t *testing.T) {
	refusing := newRefusingFS(syscall.EIO)
	c := logConfig(t, shmDir(t), LogWAL)
	c.FS, c.Retention.CacheBytes = hooked(refusing.hook), 1
	l := mustOpenLog(t, c)
	defer func() { _ = l.Close() }()
	l.store(t, entries(1, 40, 1, 5000))
	refusing.set("read")
	checkSystem(t, l.GetLog(3, &raft.Log{}), syscall.EIO)
	if l.halts.reason() != halt.Log {
		t.Errorf("halted with %v", l.halts.reason())
	}
	if err := CheckQuarantine(disk.OS, c.Dir); err != nil {
		t.Error(err)
	}
}

// Claim: files owned by another user do not count as corrupt, and the node starts once their owner
// is changed. This holds for each log file, and for the term and vote.
func TestOpen_FilesOfAnotherUser(t *testing.T) {
	if os.Getuid() == 0 {
		t.Skip("root may read everything")
	}
	for _, kind := range logKinds {
		sound := intactDir(t, kind)
		err := filepath.WalkDir(sound, func(path string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			if err := os.Chmod(path, 0); err != nil {
				return err
			}
			checkSystem(t, readAll(t, sound, kind), syscall.EACCES)
			return os.Chmod(path, 0o600)
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := readAll(t, sound, kind); err != nil {
			t.Errorf("%s: after the files were given back: %v", kind, err)
		}
	}
}

// Claim: an empty bbolt log without an end marker, as left by a full disk, counts as new. A log
// with entries but no marker is corrupt.
func TestOpenBoltLog_WithoutItsMark(t *testing.T) {
	for _, n := range []uint64{0, 3} {
		c := logConfig(t, t.TempDir(), LogBoltDB)
		l := mustOpenLog(t, c)
		if n > 0 {
			l.store(t, entries(1, n, 1, 10))
		}
		if err := errors.Join(l.Close(), os.Remove(c.markPath())); err != nil {
			t.Fatal(err)
		}
		l, err := openTestLog(t, c)
		if he, _ := errors.AsType[*halt.Error](err); (err == nil) != (n == 0) || err != nil && he.Reason != halt.Damaged {
			t.Errorf("with %d entries: %v", n, err)
		}
		if err == nil {
			_ = l.Close()
		}
	}
}

// Claim: a read after Close, as by raft's metrics goroutine, returns an error and does not
// quarantine the directory. The same holds for a late write of the term.
func TestStores_UsedAfterClose(t *testing.T) {
	for _, kind := range logKinds {
		c := logConfig(t, shmDir(t), kind)
		c.Retention.CacheBytes = 1
		l := mustOpenLog(t, c)
		l.store(t, entries(1, 50, 1, 500))
		s, h := openTestStable(t, c.Dir)
		if err := errors.Join(l.Close(), s.Close()); err != nil {
			t.Fatal(err)
		}
		if err := l.GetLog(1, &raft.Log{}); !errors.Is(err, errClosed) {
			t.Errorf("%s: a read: %v", kind, err)
		}
		if err := s.SetUint64([]byte(keyTerm), 9); !errors.Is(err, errClosed) {
			t.Errorf("a write of the term: %v", err)
		}
		if l.halts.Load() != nil || h.Load() != nil {
			t.Errorf("%s: the node was stopped: %v %v", kind, l.halts.reason(), h.reason())
		}
		if err := CheckQuarantine(disk.OS, c.Dir); err != nil {
			t.Error(err)
		}
	}
}
