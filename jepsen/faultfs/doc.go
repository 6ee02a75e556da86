// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package faultfs is a file system for one node that fails as disks fail: a power failure loses
// all, none or some sectors of the unsynced data; syncs fail, are slow, hang or lie; and the disk
// fills up.
//
// Files lie in a directory behind the mount, as they would be if everything were synced at once.
// Beside them the [Disk] remembers in memory how to undo unsynced changes: the old bytes of every
// write, and the entries of directories. A file is synced by fsync, its entry by an fsync of the
// directory, and by nothing else, which is all that POSIX promises.
//
// The idea is that of Pillai and others, "All File Systems Are Not Created Equal", OSDI 2014: a
// program is correct only if it works on a file system that keeps no more than it promises.
package faultfs
