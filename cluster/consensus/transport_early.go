// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"github.com/hashicorp/raft"
)

// earlyAppend is a request with entries that the leader is still writing to its own log. Raft
// replicates an entry only after StoreLogs has returned, so a save would otherwise wait for two
// fsyncs in sequence (section 10.2.1 of Ongaro's thesis).
//
// Raft does not know of the request. StoreLogs still returns only after the fsync, and raft gets the
// follower's response when it asks to send the same entries. So raft counts no copy, including the
// leader's, before that copy is on disk. The request carries the commit index that raft already had.
// The response may be old by then, so it must never serve as proof of leadership for a read.
//
// A leader that crashes in between has a shorter log than its followers. It cannot write other
// entries with the same index and term, because it never leads that term again: the term is on its
// disk, and a failed append stops the replica. The next leader keeps or replaces the entries, like any
// other uncommitted entries.
type earlyAppend struct {
	request raft.AppendEntriesRequest
	// done is closed when response and err are set.
	done     chan struct{}
	response raft.AppendEntriesResponse
	err      error
}

// replicateEarly sends commands that this leader is about to write to the other voters. It runs on
// raft's main goroutine, and does not block.
func (r *Replica) replicateEarly(entries []*raft.Log) {
	for _, id := range r.Voters() {
		if id != r.cfg.ID {
			r.trans.sendEarly(id, entries, r.CommitIndex())
		}
	}
}

// sendEarly starts an earlyAppend, if the peer has confirmed all earlier entries. A peer that lags or
// is silent gets its entries from raft alone.
func (t *transport) sendEarly(id string, entries []*raft.Log, committed uint64) {
	// A term begins with raft's empty entry, so the entry before a command has the command's term.
	previous := entryID{entries[0].Index - 1, entries[0].Term}
	t.peers.with(id, func(peer *PeerProgress) {
		if peer.Match != previous.index || peer.committed.term != previous.term {
			return
		}
		early := &earlyAppend{request: t.requestAfter(previous, committed), done: make(chan struct{})}
		early.request.Entries = entries
		if t.ownRequests.start(func() {
			defer close(early.done)
			early.err = t.send(raft.ServerID(id), raft.ServerAddress(id), &early.request, &early.response)
		}) {
			peer.early = early
		}
	})
}

// takeEarly returns the earlyAppend that begins with the same entry as args, or nil. Each is returned
// at most once, so raft's retry after a failure is really sent.
func (p *peerProgress) takeEarly(id string, args *raft.AppendEntriesRequest) (early *earlyAppend) {
	if len(args.Entries) == 0 {
		return nil
	}
	p.with(id, func(peer *PeerProgress) {
		if e := peer.early; e != nil && e.request.Term == args.Term && e.request.PrevLogEntry == args.PrevLogEntry {
			early, peer.early = e, nil
		}
	})
	return early
}

// answer waits for the follower's response, and returns it as the response to args. It reduces args
// to the entries and the commit index that the follower received.
func (e *earlyAppend) answer(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	<-e.done // the request has a timeout, and ends when the transport stops
	args.Entries = args.Entries[:min(len(args.Entries), len(e.request.Entries))]
	args.LeaderCommitIndex = e.request.LeaderCommitIndex
	*resp = e.response
	return e.err
}
