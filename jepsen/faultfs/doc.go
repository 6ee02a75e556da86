// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package faultfs is a file system that injects disk faults into one node. A power failure loses
// all, none or some sectors of the unsynced data; syncs fail, are slow, hang or lie; and the disk
// fills up.
//
// All changes are written through to a backing directory. The [Disk] keeps an in-memory undo log of
// unsynced changes: the old bytes of every write, and the changed directory entries. Only an fsync
// of a file makes its data durable, and only an fsync of the directory makes its entry durable,
// which is all that POSIX guarantees.
//
// The approach follows Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014: a
// program is correct only if it works on a file system that preserves no more than it guarantees.
package faultfs
