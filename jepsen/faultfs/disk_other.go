// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package faultfs

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"time"
)

// Disk is a mounted file system; see the version for Linux.
type Disk struct{}

// Faults configures the failures of a disk.
type Faults struct {
	SyncError       syscall.Errno
	SyncErrors      int
	SyncDelay       time.Duration
	SyncHangs, Full bool
	Rate            int
	SyncLies        []string
}

// Counts holds the numbers of a disk's operations and injected faults.
type Counts struct {
	Writes, Syncs, SyncErrors, SlowSyncs, HungSyncs, Refused, SlowWrites, SyncLies uint64
}

// Mount returns an error, because it requires Linux.
func Mount(string) (*Disk, error) {
	return nil, errors.New("the fault-injecting file system requires Linux")
}

// Path returns nothing.
func (*Disk) Path() string { return "" }

// Set does nothing.
func (*Disk) Set(Faults) {}

// Change does nothing.
func (*Disk) Change(func(*Faults)) {}

// Wipe does nothing.
func (*Disk) Wipe(string) error { return nil }

// BackingPath returns nothing.
func (*Disk) BackingPath(string) string { return "" }

// Invalidate does nothing.
func (*Disk) Invalidate(string) {}

// Release does nothing.
func (*Disk) Release() {}

// Hangs returns false.
func (*Disk) Hangs() bool { return false }

// Counts returns zeros.
func (*Disk) Counts() Counts { return Counts{} }

// PowerFail does nothing.
func (*Disk) PowerFail(*rand.Rand) (lost int, err error) { return 0, nil }

// LoseSynced does nothing.
func (*Disk) LoseSynced([]string) (lost int, err error) { return 0, nil }

// Close does nothing.
func (*Disk) Close() error { return nil }
