// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package engine is the ordered key-value store under the state machine. It wraps Pebble, so that
// no higher layer depends on it.
//
// # Durability
//
// There is no write-ahead log, because the Raft log serves as one. A committed [Batch] is in memory
// and becomes durable at the next flush, whether automatic or by [DB.Flush]. A crash leaves an
// exact prefix of the committed batches, never a partial batch. If the caller writes the index of
// the last applied log entry in every batch, the state after a crash therefore matches that index
// exactly. [DB.Durable] reads keys as a power failure would leave them.
//
// # Large values
//
// After [DB.SeparateLongValues], a flush writes values of 128 KiB or more to blob files, and tables
// refer to them. Automatic compactions move only the references. Snapshots, checkpoints, encryption
// and manual compaction treat blob files like tables.
//
// # Pacing
//
// While the node commits small entries, compactions and flushes pause after every 128 KiB that they
// write. They do not pause when they fall behind or while a caller waits for them.
//
// # Failure
//
// The first error in a write, flush, compaction or manifest update fails the engine permanently. It
// calls Options.OnFatal once, returns that error from every call, and stops writing. Nothing is
// retried, because a second fsync may report success for data that the first one lost. Errors are
// of type *halt.Error. The reason is Damaged for corrupt data (with the file name, if known),
// Directory for an unusable directory, Hung for an unresponsive disk, and otherwise Engine.
//
// After an unrecoverable failure, the goroutine that hit it blocks forever, but callers still get
// the error. The process is expected to exit. [DB.Close] on a failed engine does not release its
// files or goroutines.
//
// # Concurrency
//
// All methods of DB are safe for concurrent use. A Batch or Iterator must be used by one goroutine
// at a time. Snapshots and iterators must be closed before the DB.
package engine
