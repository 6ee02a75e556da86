// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package consensus runs one replica of the replicated log. It is the only
// code that knows hashicorp/raft, and it holds what raft needs around it: a
// transport, a log, a store for term and vote, and the view of the state
// machine as raft's snapshot.
//
// # What it guarantees
//
//   - Nothing is acknowledged before it is on disk: every append ends in an fsync, and a failed
//     fsync is never retried. After the first error or hang of a store the replica takes no further
//     part; see latch.
//   - Bytes read are the bytes written. A log entry keeps the leader's checksum on every disk that
//     stores it. Term and vote, the list of log files and the end of the log have their own
//     checksums.
//   - An entry that the machine applied, that is committed, or that a
//     snapshot covers is never removed from the end of the log.
//   - Entries reach the machine once, in order, with one call for each delivered batch.
//
// # What it refuses
//
// A directory whose parts contradict each other (a log that ends before what
// the machine applied or begins after it, a lost file, a lower term) is
// quarantined: a file named [QuarantineFile] says why, and no later Open
// takes the directory. Such a node joins again as a new one.
//
// # Goroutines
//
// NewRaft starts raft's goroutines, and raft's shutdown joins them. The package adds the dispatcher
// (transport.go), a goroutine for each call that the dispatcher holds back, and one for each
// snapshot being received (receive.go). One goroutine reports leadership and restarts raft
// (control.go), and one takes snapshots (maintain.go). Short-lived goroutines end with the thing
// that they watch. Close joins all of ours and waits a bounded time for raft's.
//
// # Files
//
//	stable.db     term and vote (stablestore.go, boltfile.go)
//	wal/          the log (logwal.go): NAME.wal, meta, mark
//	log.db, mark  the log where LogStore is "boltdb" (logbolt.go)
//	committed     the newest entry known to be committed (floor.go)
//	install/      a checkpoint being received, and the intent to swap it in
//	send/raft/    checkpoints being sent
//	quarantined   see above
package consensus
