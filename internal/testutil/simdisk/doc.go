// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package simdisk is an in-memory [disk.FS] for tests. It can simulate crashes, lost and torn
// writes, a full disk, failed and slow syncs, and bit rot. All random choices derive from its seed.
//
// # Durability
//
// The disk guarantees little more than POSIX does, so it is harsher than most file systems:
//
//   - Syncing a file persists its contents and size, but not its directory entry.
//   - Syncing a directory persists its entries, but not its own entry in its parent.
//   - Any 512-byte sector of an unsynced write may survive. A file may have its new size without
//     its new contents.
//   - Any unsynced directory change may survive, provided that earlier changes of the same name do.
//     A rename is atomic.
//   - Data from a failed sync stays readable until Uncache, and no later sync writes it.
//
// Modes are recorded but not enforced, and there are no symbolic links.
//
// The package starts no goroutines and waits only on channels and timers, so it works in a
// testing/synctest bubble. Create the disk inside the bubble.
package simdisk
