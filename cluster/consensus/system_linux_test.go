// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Claim: errors from a real full disk are classified correctly. Another program fills the disk
// before a log is created, and again while the log fills its segments.
func TestLogStore_RealFullDisk(t *testing.T) {
	mount := t.TempDir()
	if err := syscall.Mount("tmpfs", mount, "tmpfs", 0, "size=1m"); err != nil {
		t.Skipf("needs a file system of its own: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(mount, 0) })
	other := filepath.Join(mount, "other")
	takeAll := func() {
		f, err := os.Create(other)
		if err != nil {
			t.Fatal(err)
		}
		for block := make([]byte, 4096); err == nil; {
			_, err = f.Write(block)
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
		_ = f.Close()
	}
	giveBack := func() {
		if err := os.Remove(other); err != nil {
			t.Fatal(err)
		}
	}
	c := logConfig(t, filepath.Join(mount, "node"), LogWAL)
	if err := os.Mkdir(c.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	takeAll()
	_, err := openTestLog(t, c)
	checkSystem(t, err, syscall.ENOSPC)
	giveBack()

	l := mustOpenLog(t, c)
	takeAll()
	acknowledged := uint64(0)
	for err = nil; err == nil; {
		if err = l.StoreLog(entries(acknowledged+1, acknowledged+1, 1, 5000)[0]); err == nil {
			acknowledged++
		}
	}
	checkSystem(t, err, syscall.ENOSPC)
	_ = l.Close()
	giveBack()
	l = mustOpenLog(t, c)
	if _, last := l.bounds(); last < acknowledged {
		t.Errorf("the log ends at %d, but entry %d was acknowledged", last, acknowledged)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
