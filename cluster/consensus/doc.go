// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package consensus runs one replica of the replicated log. It is the only package that imports
// hashicorp/raft. It supplies raft with a transport, a log store, a store for the term and vote,
// and snapshots of the state machine.
//
// # Guarantees
//
//   - Nothing is acknowledged before it is on disk. Every append ends with an fsync, and a failed
//     fsync is never retried. The replica stops participating after the first error or hang of a
//     store; see failStop.
//   - The leader replicates a command during its own fsync, but commits nothing that its own disk
//     lacks; see feed.
//   - Corruption is detected. A log entry keeps the leader's checksum on every disk that stores it.
//     The term and vote, the list of log files and the end of the log have their own checksums.
//   - An entry that is applied, committed or covered by a snapshot is never removed from the end of
//     the log.
//   - A replica whose disk stalls stays in contact with its leader; see receiveHeartbeat.
//   - The log shrinks while the disk is short of space; see logBudget.
//   - The state machine receives entries once and in order, with one call per batch.
//
// # Replicas that are far behind
//
// If the leader's log no longer contains the entries that a replica needs, raft sends
// InstallSnapshot. The leader's transport turns that into an offer without data, and the replica's
// transport answers it without involving raft (transport_receive.go). The replica's owner fetches a
// checkpoint (package catchup), closes the replica, calls [InstallCheckpoint], and reopens the replica.
//
// # Quarantine
//
// A data directory is quarantined if it is inconsistent: the log ends before the applied index or
// begins after it, a file is missing, or the term is too low. A file named [QuarantineFile] records
// the reason, and Open rejects the directory from then on. The node must rejoin as a new member.
//
// # Goroutines
//
// NewRaft starts raft's goroutines, and raft's shutdown joins them. This package adds a dispatcher,
// and one goroutine for each request that the dispatcher delays or answers itself
// (transport_receive.go). One goroutine reports leadership changes (replica.go), and one takes
// snapshots (snapshot.go). A leader has two per member, which send entries and receive responses (feed.go).
// Short-lived goroutines end with the operation that they wait for. Close joins the package's
// goroutines and waits a limited time for raft's.
//
// # Files
//
//	stable.db     term and vote (stablestore.go, bolt.go)
//	wal/          the log (wal.go): NAME.wal, meta, mark
//	log.db, mark  the log if LogStore is "boltdb" (bolt.go)
//	committed     the newest entry known to be committed (commitindex.go)
//	swap-intent   the intent to install a fetched checkpoint (install.go)
//	send/raft/    checkpoints that the leader offers (snapshot.go)
//	quarantined   see above
package consensus
