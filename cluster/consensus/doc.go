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
// # A replica that is far behind
//
// If the leader's log does not reach back to a replica, raft sends InstallSnapshot. The transport
// turns that into an offer without data, and the other transport answers it without raft
// (receive.go). The replica's owner fetches a checkpoint (package catchup), closes the replica, calls
// [Adopt], and opens the replica again. Only released nodes may ask for the data (stream.go).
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
// (transport.go), and a goroutine for each call that the dispatcher holds back or answers
// itself (receive.go). One goroutine reports leadership (control.go), and one takes
// snapshots (maintain.go). Short-lived goroutines end with the thing
// that they watch. Close joins all of ours and waits a bounded time for raft's.
//
// # Files
//
//	stable.db     term and vote (stablestore.go, boltfile.go)
//	wal/          the log (logwal.go): NAME.wal, meta, mark
//	log.db, mark  the log where LogStore is "boltdb" (logbolt.go)
//	committed     the newest entry known to be committed (floor.go)
//	swap-intent   the intent to swap in a fetched checkpoint (intent.go)
//	send/raft/    checkpoints that the leader offers (snapshotstore.go)
//	quarantined   see above
package consensus
