// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk

import (
	"io/fs"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// defaultBytes is the default capacity of a disk.
const defaultBytes = 1 << 40

// Loss selects what a crash does to unsynced changes.
type Loss int

// The kinds of crashes.
const (
	// Kill ends only the process. Unsynced changes remain, and a later power cut may still lose
	// them.
	Kill Loss = iota
	// PowerCut loses all changes that were not synced.
	PowerCut
	// Torn is a power cut that keeps a random subset of the unsynced changes.
	Torn
)

// String names the kind.
func (l Loss) String() string { return [...]string{"kill", "power cut", "torn power cut"}[l] }

// Disk is a simulated disk. It is safe for concurrent use.
type Disk struct {
	mu sync.Mutex // guards the disk, its boots and their files
	// faults drives torn writes and bit rot. delays is a separate source, because the number of
	// syncs depends on timing.
	faults, delays *rand.Rand
	current        *boot
	changes        int
	capacity       int64
	failing        int
	delay          time.Duration
	wake           chan struct{} // closed to wake delayed syncs
	watch          func(change string)
}

// New returns an empty disk of 1 TiB without a delay.
func New(seed uint64) *Disk { return newDisk(seed, newTree()) }

func newDisk(seed uint64, t *tree) *Disk {
	d := &Disk{
		faults: rand.New(rand.NewPCG(seed, 1)), delays: rand.New(rand.NewPCG(seed, 2)),
		capacity: defaultBytes, wake: make(chan struct{}),
	}
	d.current = newBoot(d, t)
	return d
}

func (d *Disk) lock() (unlock func()) {
	d.mu.Lock()
	return d.mu.Unlock
}

// FS returns the file system of the current boot. Each Restart creates a new one.
func (d *Disk) FS() disk.FS {
	defer d.lock()()
	return d.current
}

// Crash freezes the disk: every call on its file system and its files waits for Restart.
func (d *Disk) Crash() {
	defer d.lock()()
	d.current.freezeLocked()
}

// CrashAfter schedules a crash. The given number of further disk modifications succeed, and the
// next one freezes the disk.
func (d *Disk) CrashAfter(changes int) {
	defer d.lock()()
	d.current.left = changes
}

// Crashed returns a channel that is closed when the disk crashes. Each Restart creates a new
// channel.
func (d *Disk) Crashed() <-chan struct{} {
	defer d.lock()()
	return d.current.frozen
}

// Restart crashes the disk if necessary and starts a new boot with the surviving data. The old file
// system continues as an isolated copy without faults, so that the old node can be closed.
// Disconnect that node from the network first.
func (d *Disk) Restart(loss Loss) {
	defer d.lock()()
	old, next := d.current, d.current.tree.clone()
	switch loss {
	case Kill:
	case PowerCut:
		next.cut(func() bool { return false })
	case Torn:
		share := d.faults.Float64()
		next.cut(func() bool { return d.faults.Float64() < share })
	}
	d.current = newBoot(d, next)
	old.freezeLocked()
	close(old.replaced)
}

// Clone returns an independent disk with the same files, synced or not, and without faults.
func (d *Disk) Clone() *Disk {
	defer d.lock()()
	return newDisk(d.faults.Uint64(), d.current.tree.clone())
}

// Changes returns the number of attempted writes, syncs and directory changes.
func (d *Disk) Changes() int {
	defer d.lock()()
	return d.changes
}

// Watch calls f before each change, on the goroutine that makes it, with a description such as
// "sync /data/wal/meta.tmp". f may call the disk's methods. Nil removes the callback.
func (d *Disk) Watch(f func(change string)) {
	defer d.lock()()
	d.watch = f
}

// SetFree resizes the disk to have the given number of free bytes. Writes beyond that fail with
// ENOSPC. A negative number restores the 1 TiB capacity.
func (d *Disk) SetFree(bytes int64) {
	defer d.lock()()
	d.capacity = defaultBytes
	if bytes >= 0 {
		d.capacity = d.current.tree.used + bytes
	}
}

// FailSyncs makes the next n syncs return EIO, or all syncs if n is negative.
func (d *Disk) FailSyncs(n int) {
	defer d.lock()()
	d.failing = n
}

// SetDelay makes each sync take between maxDelay/2 and maxDelay. Syncs that are already waiting
// complete immediately.
func (d *Disk) SetDelay(maxDelay time.Duration) {
	defer d.lock()()
	close(d.wake)
	d.delay, d.wake = maxDelay, make(chan struct{})
}

// Rot flips one synced bit in a file whose path matches, and returns the path. It skips zeros at
// the end of a page, which are usually preallocated space. A nil match selects every file; match
// must not call the disk. ok is false if no matching file has a bit to flip.
func (d *Disk) Rot(match func(path string) bool) (path string, ok bool) {
	defer d.lock()()
	var paths []string
	var files []*inode
	d.current.tree.walk(func(path string, n *inode) {
		if n.mode&fs.ModeDir == 0 && (match == nil || match(path)) {
			paths, files = append(paths, path), append(files, n)
		}
	})
	for _, i := range d.faults.Perm(len(files)) {
		if files[i].flipBit(d.faults) {
			return paths[i], true
		}
	}
	return "", false
}
