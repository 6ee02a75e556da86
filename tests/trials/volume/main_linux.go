// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Volume serves one disk image through FUSE, with the limits of a cloud volume. A loop device turns the
// served file MOUNT/image into a block device.
//
//	volume [flags] IMAGE MOUNT
//
// Each line on its standard input is a duration for which the volume stalls, which may be 0s. Volume
// answers with the numbers of flushes and of written bytes so far. It unmounts and exits at the end of its input.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

var (
	flushTime = flag.Duration("flush", 5*time.Millisecond, "duration of a flush")
	readTime  = flag.Duration("read", time.Millisecond, "latency of a read")
	iops      = flag.Int64("iops", 3000, "reads and writes per second")
	rate      = flag.Int64("rate", 125e6, "bytes per second")
)

// credit is the idle time that later requests may use. It compensates for late wakeups.
const credit = 20 * time.Millisecond

// image is the served file.
type image struct {
	fs.Inode

	file    *os.File
	size    int64
	flushes atomic.Int64
	written atomic.Int64

	mu sync.Mutex
	// idleAt is the time at which the volume has served all requests so far. It is guarded by mu.
	idleAt time.Time
}

// occupy adds work to the volume's queue, and returns the time until that work is done.
func (m *image) occupy(work time.Duration) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if earliest := now.Add(-credit); m.idleAt.Before(earliest) {
		m.idleAt = earliest
	}
	m.idleAt = m.idleAt.Add(work)
	return max(m.idleAt.Sub(now), 0)
}

// transferTime returns the time for which a request of n bytes occupies the volume.
func transferTime(n int) time.Duration {
	return max(time.Duration(int64(n)*int64(time.Second) / *rate), time.Second/time.Duration(*iops))
}

// sleep is more precise than time.Sleep, which rounds up to milliseconds in an idle process.
func sleep(d time.Duration) {
	left := syscall.NsecToTimespec(int64(d))
	for d > 0 && errors.Is(syscall.Nanosleep(&left, &left), syscall.EINTR) {
		continue
	}
}

// Getattr implements fs.NodeGetattrer.
func (m *image) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode = 0o600
	out.Size = uint64(m.size)
	return 0
}

// Open implements fs.NodeOpener.
func (*image) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

// Read implements fs.NodeReader.
func (m *image) Read(_ context.Context, _ fs.FileHandle, b []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	sleep(m.occupy(transferTime(len(b))) + *readTime)
	return fuse.ReadResultFd(m.file.Fd(), at, len(b)), 0
}

// Write implements fs.NodeWriter.
func (m *image) Write(_ context.Context, _ fs.FileHandle, b []byte, at int64) (uint32, syscall.Errno) {
	sleep(m.occupy(transferTime(len(b))))
	n, err := m.file.WriteAt(b, at)
	m.written.Add(int64(n))
	return uint32(n), fs.ToErrno(err)
}

// Fsync implements fs.NodeFsyncer. It only takes the time of a flush, because no trial cuts the power.
func (m *image) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	m.flushes.Add(1)
	sleep(m.occupy(0) + *flushTime)
	return 0
}

func main() {
	flag.Parse()
	if err := serve(flag.Arg(0), flag.Arg(1)); err != nil {
		fmt.Fprintln(os.Stderr, "volume:", err)
		os.Exit(1)
	}
}

func serve(path, mount string) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	root, served := &fs.Inode{}, &image{file: file, size: info.Size()}
	_, err = fs.Mount(mount, root, &fs.Options{
		DirectMountStrict: true, MaxWrite: 256 << 10, MaxBackground: 64, DisableXAttrs: true,
		OnAdd: func(ctx context.Context) {
			root.AddChild("image", root.NewPersistentInode(ctx, served, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return fmt.Errorf("mount %s, which needs root and /dev/fuse: %w", mount, err)
	}
	return errors.Join(served.obey(), syscall.Unmount(mount, syscall.MNT_DETACH))
}

// obey executes the commands on the standard input.
func (m *image) obey() error {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		stall, err := time.ParseDuration(lines.Text())
		if err != nil {
			return err
		}
		m.occupy(stall)
		if _, err := fmt.Fprintln(os.Stdout, m.flushes.Load(), m.written.Load()); err != nil {
			return err
		}
	}
	return lines.Err()
}
