// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultfs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Disk is a mounted file system. It is safe for concurrent use.
type Disk struct {
	backing, mount string
	server         *fuse.Server
	root           *node

	mu     sync.Mutex // guards the fields below, and serializes changes
	state  *undoLog
	faults Faults
	count  Counts
	// hanging is closed to release hung syncs.
	hanging chan struct{}
	// busyUntil is the time at which a rate-limited disk finishes its queued writes.
	busyUntil time.Time
}

// Faults configures the failures of a disk. The zero value is a healthy disk.
type Faults struct {
	// The next SyncErrors syncs fail with SyncError. If SyncErrors is negative, all syncs fail.
	SyncError  syscall.Errno
	SyncErrors int
	// SyncDelay is the latency added to each sync.
	SyncDelay time.Duration
	// SyncHangs blocks all syncs while it is set.
	SyncHangs bool
	// Rate limits writes, in bytes per second. Zero means no limit.
	Rate int
	// Full makes writes fail with ENOSPC.
	Full bool
	// SyncLies holds [filepath.Match] patterns, relative to the mount. Syncs of matching files
	// succeed without making the data durable; LoseSynced discards that data.
	SyncLies []string
}

// Counts holds the numbers of a disk's operations and injected faults.
type Counts struct {
	Writes, Syncs                             uint64
	SyncErrors, SlowSyncs, HungSyncs, Refused uint64
	SlowWrites, SyncLies                      uint64
}

// Mount creates a disk in dir and mounts it at dir/disk. It requires root and /dev/fuse.
//
// A node on the disk needs a process of its own, because it maps files into memory. In this process,
// a page fault would wait for the disk's goroutines while the garbage collector has stopped them.
func Mount(dir string) (*Disk, error) {
	d := &Disk{backing: filepath.Join(dir, "behind"), mount: filepath.Join(dir, "disk"), hanging: make(chan struct{})}
	lost := filepath.Join(dir, "removed")
	for _, path := range []string{d.backing, d.mount, lost} {
		if err := os.MkdirAll(path, 0o700); err != nil {
			return nil, err
		}
	}
	d.state = newUndoLog(d.backing, lost)
	return d, d.start()
}

func (d *Disk) start() error {
	data := &fs.LoopbackRoot{Path: d.backing}
	d.root = &node{LoopbackNode: &fs.LoopbackNode{RootData: data}, disk: d}
	data.RootNode = d.root
	syscall.ForkLock.RLock() // prevent forks until the device is close-on-exec
	defer syscall.ForkLock.RUnlock()
	var err error
	d.server, err = fs.Mount(d.mount, d.root, &fs.Options{DirectMount: true, DirectMountStrict: true, FsName: sourceOf(os.Getpid()), Name: "faultfs"})
	if err != nil {
		return fmt.Errorf("mount %s: %w", d.mount, err)
	}
	return setCloseOnExec()
}

// setCloseOnExec sets close-on-exec on all open FUSE devices, which the library does not do. The
// kernel aborts a file system whose server has died only when no process has the device open. A
// node that inherited the device would block forever, with all its open files, even while being
// killed.
func setCloseOnExec() error {
	const open = "/proc/self/fd"
	files, err := os.ReadDir(open)
	if err != nil {
		return err
	}
	for _, f := range files {
		number, err := strconv.Atoi(f.Name())
		if err != nil {
			return err
		}
		if what, err := os.Readlink(filepath.Join(open, f.Name())); err == nil && what == "/dev/fuse" {
			syscall.CloseOnExec(number)
		}
	}
	return nil
}

// Path returns the mount point.
func (d *Disk) Path() string { return d.mount }

// Set replaces the disk's faults. Clearing SyncHangs releases hung syncs.
func (d *Disk) Set(f Faults) { d.Change(func(now *Faults) { *now = f }) }

// Change calls change to modify some of the disk's faults.
func (d *Disk) Change(change func(*Faults)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	hung := d.faults.SyncHangs
	change(&d.faults)
	if hung && !d.faults.SyncHangs {
		close(d.hanging)
		d.hanging = make(chan struct{})
	}
}

// Release clears SyncHangs, which releases any hung syncs.
func (d *Disk) Release() { d.Change(func(f *Faults) { f.SyncHangs = false }) }

// Hangs reports whether syncs hang.
func (d *Disk) Hangs() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.faults.SyncHangs
}

// Counts returns the current counters.
func (d *Disk) Counts() Counts {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.count
}

// PowerFail discards some or all unsynced changes, as chosen by rng, and remounts the disk. The
// caller must have killed every process that used the disk. PowerFail returns the number of lost
// changes.
func (d *Disk) PowerFail(rng *rand.Rand) (lost int, err error) {
	if err := d.unmount(); err != nil {
		return 0, err
	}
	d.mu.Lock()
	lost, err = d.state.lose(rng)
	d.mu.Unlock()
	return lost, errors.Join(err, d.start())
}

// LoseSynced discards all writes since the last honest sync to the files that match patterns, and
// remounts the disk. The disk must not be in use. LoseSynced returns the number of lost writes,
// each of at most one sector.
func (d *Disk) LoseSynced(patterns []string) (lost int, err error) {
	if err := d.unmount(); err != nil {
		return 0, err
	}
	d.mu.Lock()
	lost, err = d.state.loseSynced(patterns)
	d.mu.Unlock()
	return lost, errors.Join(err, d.start())
}

// Wipe simulates a disk replacement: it moves the contents to the directory into, and remounts the
// disk empty. The disk must not be in use.
func (d *Disk) Wipe(into string) error {
	if err := d.unmount(); err != nil {
		return err
	}
	d.mu.Lock()
	err := os.Rename(d.backing, into)
	if err == nil {
		err = os.Mkdir(d.backing, 0o700)
	}
	// Drop all undo records, because the inodes may be reused.
	d.state = newUndoLog(d.backing, d.state.lost)
	d.mu.Unlock()
	return errors.Join(err, d.start())
}

// BackingPath returns the backing path of a file on the disk.
func (d *Disk) BackingPath(path string) string {
	relative, err := filepath.Rel(d.mount, path)
	if err != nil {
		return path
	}
	return filepath.Join(d.backing, relative)
}

// Invalidate invalidates the kernel's cache of a file whose backing file was modified.
func (d *Disk) Invalidate(path string) {
	relative, err := filepath.Rel(d.mount, path)
	if err != nil {
		return
	}
	inode := d.root.EmbeddedInode()
	for name := range strings.SplitSeq(relative, string(filepath.Separator)) {
		if inode = inode.GetChild(name); inode == nil {
			return // nothing is cached
		}
	}
	_ = inode.NotifyContent(0, 0)
}

// unmount unmounts the disk, retrying briefly while killed processes exit.
func (d *Disk) unmount() (err error) {
	for range 100 {
		if err = d.server.Unmount(); err == nil {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("unmount %s: %w", d.mount, err)
}

// Close unmounts the disk. The data remains in the backing directory.
func (d *Disk) Close() error {
	d.Set(Faults{})
	return d.unmount()
}

// sync applies the configured faults to a sync of a file or directory. If the sync succeeds, it
// calls done with the number of the last change made before the sync started.
func (d *Disk) sync(done func(upTo uint64)) syscall.Errno {
	d.mu.Lock()
	f, hanging, upTo := d.faults, d.hanging, d.state.last
	d.count.Syncs++
	switch {
	case f.SyncErrors != 0:
		d.faults.SyncErrors = max(f.SyncErrors-1, -1)
		d.count.SyncErrors++
		d.mu.Unlock()
		return f.SyncError
	case f.SyncHangs:
		d.count.HungSyncs++
	case f.SyncDelay > 0:
		d.count.SlowSyncs++
	}
	d.mu.Unlock()
	if f.SyncHangs {
		<-hanging
	}
	time.Sleep(f.SyncDelay)
	d.mu.Lock()
	defer d.mu.Unlock()
	done(upTo)
	return 0
}

// syncedLocked records a sync of f. If f matches SyncLies, the data is reported as durable but
// LoseSynced can still discard it.
func (d *Disk) syncedLocked(f *file, upTo uint64) {
	if matches(d.faults.SyncLies, f.name) {
		d.count.SyncLies++
		d.state.promised(f.inode, upTo)
		return
	}
	d.state.synced(f.inode, upTo)
}

// throttle waits until a rate-limited disk has written its backlog and size more bytes.
func (d *Disk) throttle(size int) {
	d.mu.Lock()
	if d.faults.Rate == 0 {
		d.mu.Unlock()
		return
	}
	if now := time.Now(); d.busyUntil.Before(now) {
		d.busyUntil = now
	}
	d.busyUntil = d.busyUntil.Add(time.Duration(size) * time.Second / time.Duration(d.faults.Rate))
	d.count.SlowWrites++
	wait := time.Until(d.busyUntil)
	d.mu.Unlock()
	time.Sleep(wait)
}

// refusesLocked counts an attempted write, and reports whether the disk is full.
func (d *Disk) refusesLocked() bool {
	if d.faults.Full {
		d.count.Refused++
	} else {
		d.count.Writes++
	}
	return d.faults.Full
}
