// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk

import (
	"io/fs"
	"syscall"
	"time"
)

// boot is the simulated disk's file system from one start of the machine until the next crash.
// Every call on it passes through the method access or the method change, which block while a crash
// has frozen the disk.
type boot struct {
	disk *Disk
	tree *tree
	// left is the number of disk changes that may still succeed before the crash. It is negative if
	// no crash is scheduled.
	left int
	// frozen is closed when the disk crashes. replaced is closed when the disk is restarted after
	// that.
	frozen, replaced chan struct{}
}

func newBoot(d *Disk, t *tree) *boot {
	return &boot{disk: d, tree: t, left: -1, frozen: make(chan struct{}), replaced: make(chan struct{})}
}

func (b *boot) isFrozenLocked() bool {
	select {
	case <-b.frozen:
		return b == b.disk.current
	default:
		return false
	}
}

func (b *boot) freezeLocked() {
	select {
	case <-b.frozen:
	default:
		close(b.frozen)
	}
}

// isLiveLocked reports whether b is the disk's current boot and is not frozen. Injected faults
// apply only to such a boot.
func (b *boot) isLiveLocked() bool { return b == b.disk.current && !b.isFrozenLocked() }

// access runs do under the disk's lock. If a simulated crash has frozen the disk, access first
// waits until the freeze ends.
func (b *boot) access(op, path string, do func() error) error {
	defer b.disk.lock()()
	return b.runLocked(op, path, do)
}

// change runs do under the disk's lock, like the method access, for a call that modifies the disk.
// The call counts toward a crash scheduled with CrashAfter.
func (b *boot) change(op, path string, do func() error) error {
	d := b.disk
	defer d.lock()()
	if watch := d.watch; watch != nil && b.isLiveLocked() {
		b.unlocked(func() { watch(op + " " + path) })
	}
	if b.isLiveLocked() {
		if b.left == 0 {
			b.freezeLocked()
		} else {
			b.left, d.changes = b.left-1, d.changes+1
		}
	}
	return b.runLocked(op, path, do)
}

func (b *boot) runLocked(op, path string, do func() error) error {
	if b.isFrozenLocked() {
		b.unlocked(func() { <-b.replaced })
	}
	if err := do(); err != nil {
		return &fs.PathError{Op: op, Path: path, Err: err}
	}
	return nil
}

func (b *boot) unlocked(f func()) {
	b.disk.mu.Unlock()
	defer b.disk.mu.Lock()
	f()
}

// freeLocked returns the number of free bytes.
func (b *boot) freeLocked() int64 {
	if b != b.disk.current {
		return defaultBytes
	}
	return max(0, b.disk.capacity-b.tree.used)
}

// awaitSync simulates the latency of a sync.
func (b *boot) awaitSync() {
	d := b.disk
	defer d.lock()()
	if d.delay <= 0 || !b.isLiveLocked() {
		return
	}
	timer, hurry := time.NewTimer(d.delay-time.Duration(d.delays.Int64N(int64(d.delay/2)+1))), d.wake
	defer timer.Stop()
	b.unlocked(func() {
		select {
		case <-timer.C:
		case <-hurry:
		case <-b.replaced:
		}
	})
}

// syncLocked makes a file or the names in a directory durable, unless syncs fail.
func (b *boot) syncLocked(n *inode) error {
	d := b.disk
	switch {
	case d.failing != 0 && b == d.current:
		d.failing--
		n.failSync()
		return syscall.EIO
	case n.mode.IsDir():
		b.tree.syncNames(n)
	default:
		n.sync()
	}
	return nil
}
