// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package simdisk is a disk in memory for tests. A node runs on it as on a real disk; see
// [disk.FS]. The disk freezes at a crash, loses or tears what was not synced, runs full, fails
// syncs, is slow, and rots. Every choice comes from its seed.
//
// # What a power cut keeps
//
// The disk promises little more than POSIX does, so it is harsher than most file systems:
//
//   - A sync of a file keeps its bytes and its size, and not its name.
//   - A sync of a directory keeps the names in it, and not its own name.
//   - Any 512-byte sector of an unsynced write may survive. A file may have its new size without
//     its new bytes.
//   - Any unsynced change of a name may survive, except that a change needs the earlier changes of
//     the same name. A rename stays whole or not at all.
//   - The bytes of a sync that failed can be read until Uncache, and no later sync writes them.
//
// Modes are noted and not enforced, and there are no symbolic links.
//
// The package starts no goroutine, and waits on channels and timers alone, so it works in a
// testing/synctest bubble. Make the disk inside the bubble.
package simdisk
