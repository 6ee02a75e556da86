// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

var (
	// errNoFeed means that the transport must really send raft's request.
	errNoFeed = errors.New("the stream of entries has ended")
	// errFeedTimeout is the result of raft's request if the member has stopped responding.
	errFeedTimeout = errors.New("the member did not confirm entries in time")
)

// feed sends the log of one term's leader to one member. To a distant member, it sends on one connection
// without waiting for responses. It sends a voter's commands while the leader is still writing them to its
// own log (section 10.2 of Ongaro's thesis). Decision record 0001 contains the safety argument.
//
// Raft does not know of the feed. It makes one call at a time, for entries that are on its own disk, and
// the feed answers with the part that the member has confirmed. That answer may be old, so it must never
// serve as proof of leadership, as it would in raft's VerifyLeader.
//
// A feed handles only success, and ends at the first error or rejection. Raft's request then fails
// or is really sent, so raft itself finds the matching entry, learns of a newer term, or offers a snapshot.
type feed struct {
	t    *transport
	id   string
	term uint64
	// isDistant is set if the feed uses a pipeline.
	isDistant bool
	// ended is closed when err is set.
	ended chan struct{}

	mu sync.Mutex // guards the fields below
	// due wakes the sender, and answered wakes raft's call.
	due, answered sync.Cond
	err           error
	// last is the highest index that the leader has offered, and commit is its commit index.
	last, commit uint64
	// unstored holds the leader's newest commands. Its log has all earlier entries.
	unstored []*raft.Log
	// sent and sentCommit are the last entry and the commit index of the newest request.
	sent       entryID
	sentCommit uint64
	// announced is a commit index that the member must learn without delay.
	announced uint64
	// isProbeDue is set if a request must be sent, even without entries.
	isProbeDue bool
	flow       feedFlow
	// match is the last index that the member has confirmed, and responses counts its confirmations.
	match, responses uint64
}

// newFeed returns a feed that continues after a request that the member has accepted.
func newFeed(t *transport, id string, accepted *raft.AppendEntriesRequest) *feed {
	last := lastOf(accepted)
	link := t.streams.links.get(id)
	f := &feed{
		t: t, id: id, term: accepted.Term, isDistant: link.isDistant(), ended: make(chan struct{}),
		last: last.index, sent: last, match: last.index,
		commit: accepted.LeaderCommitIndex, sentCommit: accepted.LeaderCommitIndex,
		flow: newFeedFlow(link, t.batchTime),
	}
	f.due.L = &f.mu
	f.answered.L = &f.mu
	return f
}

// lastOf returns the last entry that a successful response to req confirms.
func lastOf(req *raft.AppendEntriesRequest) entryID {
	if n := len(req.Entries); n > 0 {
		return entryID{req.Entries[n-1].Index, req.Entries[n-1].Term}
	}
	return entryID{req.PrevLogEntry, req.PrevLogTerm}
}

// end stops the feed. Only the first call has an effect.
func (f *feed) end(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.endLocked(err)
}

func (f *feed) endLocked(err error) {
	if f.err != nil {
		return
	}
	f.err = err
	close(f.ended)
	f.due.Signal()
	f.answered.Broadcast()
}

// offer passes on commands that the leader is about to write. It does not block.
func (f *feed) offer(entries []*raft.Log, commit uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unstored = entries
	f.advanceLocked(entries[len(entries)-1].Index, commit)
}

// announce makes the feed report the commit of an entry of its term at once. It does not block.
func (f *feed) announce(committed entryID) {
	if committed.term != f.term {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.announced = max(f.announced, committed.index)
	f.advanceLocked(committed.index, committed.index)
}

// advanceLocked records that the leader has the entries up to last, and has committed up to commit.
func (f *feed) advanceLocked(last, commit uint64) {
	f.last = max(f.last, last, commit)
	f.commit = max(f.commit, commit)
	f.wakeLocked()
}

// answer waits for the member, and reduces args to the entries that the member has confirmed. If the feed
// ends first, it returns errNoFeed or the error of the connection.
func (f *feed) answer(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if args.PrevLogEntry > f.match { // raft has offered a snapshot since
		f.endLocked(errNoFeed)
	}
	last := lastOf(args).index
	wantedMatch := min(last, args.PrevLogEntry+1)
	wantedResponses := f.responses
	if len(args.Entries) == 0 { // raft takes the answer only as contact, so it must be new
		wantedResponses++
		f.isProbeDue = true
	}
	f.advanceLocked(last, args.LeaderCommitIndex)
	for f.match < wantedMatch || f.responses < wantedResponses {
		if f.err != nil {
			return f.err
		}
		f.answered.Wait()
	}
	args.Entries = args.Entries[:min(last, f.match)-args.PrevLogEntry]
	*resp = raft.AppendEntriesResponse{Term: f.term, LastLog: f.match, Success: true}
	return nil
}
