// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// receiver is the view of the replica that the transport needs.
type receiver interface {
	// Term returns raft's term.
	Term() uint64
	// Holds reports whether the log contains the entry.
	Holds(id entryID) bool
	// Emptied returns the index and term of the installed snapshot's last entry, if installing that
	// snapshot has left the log empty. Otherwise it returns the zero entryID.
	Emptied() entryID
	// Applied returns the state machine's applied index.
	Applied() uint64
	// Offered notifies the replica that it needs a checkpoint, and reports whether it has just
	// installed one.
	Offered() (adopted bool)
	// Candidate returns the ID that the transport passes to raft in a vote request from the
	// candidate id.
	Candidate(id []byte) []byte
	// Behind reports whether the apply backlog is large enough to delay new entries.
	Behind() bool
	// SendsTo reports whether raft is the leader in term and the peer is a member.
	SendsTo(id string, term uint64) bool
	// Appended returns a channel that is closed when the log may have an entry after the given index.
	Appended(after uint64) <-chan struct{}
	// Entry returns the log entry at index, or nil if the log lacks that entry.
	Entry(index uint64) *raft.Log
}

// dispatch passes incoming requests to raft.
func (t *transport) dispatch() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			t.receive(rpc)
		case <-t.stopping:
			return
		}
	}
}

func (t *transport) receive(rpc raft.RPC) {
	if err := t.failStop.Err(); err != nil {
		rpc.Respond(nil, errors.New("this node stopped"))
		return
	}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if err := verifyEntries(req.Entries); err != nil {
			t.logger.Error("refused damaged entries", "leader", string(req.ID), "err", err)
			rpc.Respond(&raft.AppendEntriesResponse{}, fmt.Errorf("refused damaged entries: %w", err))
			return
		}
		limitCommitIndex(req)
		skipCovered(req, t.receiver.Emptied())
		if len(req.Entries) > 0 && t.receiver.Behind() {
			t.wg.Go(func() { t.throttle(); t.forward(rpc) })
			return
		}
	case *raft.RequestVoteRequest:
		req.ID = t.receiver.Candidate(req.ID)
	case *raft.RequestPreVoteRequest:
		req.ID = t.receiver.Candidate(req.ID)
	case *raft.InstallSnapshotRequest:
		t.wg.Go(func() { t.answerOffer(rpc, req) })
		return
	}
	t.forward(rpc)
}

// limitCommitIndex lowers the commit index of req to the last index at which req proves that the
// follower's log matches the leader's (figure 3.1 of Ongaro's thesis). Raft commits up to the
// follower's own last index instead, which may be an uncommitted entry of an earlier leader.
//
// Both the sender and the receiver apply the limit.
func limitCommitIndex(req *raft.AppendEntriesRequest) {
	confirmed := req.PrevLogEntry + uint64(len(req.Entries))
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, confirmed)
}

// skipCovered removes from req the entries covered by a snapshot that emptied the log. A leader
// that is unaware of the snapshot resends its log from entry 1, and raft would store those entries.
// The log would then end before the snapshot, reject later entries, and be treated as corrupt at
// the next start. The covered entries are committed, so the leader may safely count them as stored.
func skipCovered(req *raft.AppendEntriesRequest, snapshot entryID) {
	if len(req.Entries) == 0 || req.PrevLogEntry >= snapshot.index {
		return
	}
	covered := snapshot.index - req.PrevLogEntry
	if covered > uint64(len(req.Entries)) {
		req.PrevLogTerm, req.Entries = snapshot.term, nil
	} else {
		req.PrevLogTerm, req.Entries = req.Entries[covered-1].Term, req.Entries[covered:]
	}
	req.PrevLogEntry = snapshot.index
}

// Candidate implements receiver. It lets this replica vote for a candidate that is missing from its
// outdated configuration. Raft would refuse such a vote. If a voter was replaced while this replica
// was down and the new voter needs its vote, the cluster could then never elect a leader. Candidate
// therefore substitutes the ID of a known voter. This is safe, because raft still compares terms
// and logs and uses the ID for nothing else, and the stream layer controls which nodes may request
// a vote.
func (i *inbound) Candidate(id []byte) []byte {
	voters := (*Replica)(i).Configuration().Voters()
	if len(voters) == 0 || slices.Contains(voters, string(id)) {
		return id
	}
	return []byte(voters[0])
}

// verifyEntries verifies the checksums of incoming entries. Raft must never see a corrupt entry,
// because it cannot reject one without losing its position in the log.
func verifyEntries(entries []*raft.Log) error {
	for _, e := range entries {
		if err := verifyEntry(e); err != nil {
			return err
		}
	}
	return nil
}

// forward passes rpc to raft, and blocks while raft is busy.
func (t *transport) forward(rpc raft.RPC) { t.forwardUntil(rpc, nil) }

// forwardUntil is like forward, but returns false if timeout fires first. The caller then still owns rpc.
func (t *transport) forwardUntil(rpc raft.RPC, timeout <-chan time.Time) bool {
	select {
	case t.consumer <- rpc:
	case <-t.failStop.stopped:
		rpc.Respond(nil, errors.New("this node stopped"))
	case <-t.stopping:
		rpc.Respond(nil, raft.ErrTransportShutdown)
	case <-timeout:
		return false
	}
	return true
}

// errFetching is the response to a checkpoint offer. Do not change its text: leaders of all
// releases compare it.
var errFetching = errors.New("this node fetches a checkpoint itself")

// answerOffer answers a leader whose log no longer contains the entries that this replica needs;
// see transport.InstallSnapshot. Raft never sees the request. The replica fetches a checkpoint
// itself and installs it with [InstallCheckpoint]. A successful response makes the leader continue with
// entries. A response in the leader's term with neither success nor an error would request the
// checkpoint data, so answerOffer never sends one.
func (t *transport) answerOffer(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	answer := &raft.InstallSnapshotResponse{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: []byte(t.id),
		Term: max(req.Term, t.receiver.Term()),
	}
	offered := entryID{req.LastLogIndex, req.LastLogTerm}
	// Leaders do not send snapshot data that was not requested. If a leader does, drain the data to
	// reach the next request.
	_, err := io.Copy(io.Discard, rpc.Reader)
	switch {
	case err != nil, req.Term < answer.Term:
	case t.receiver.Holds(offered):
		answer.Success = true
	case offered.index <= t.receiver.Applied():
		err = fmt.Errorf("the snapshot at index %d is behind the state machine at index %d", offered.index, t.receiver.Applied())
	case t.receiver.Offered() && req.Size == 0: // never report success for a request with snapshot data, because the leader would then assume that the logs match
		answer.Success = true
	default:
		err = errFetching
	}
	rpc.Respond(answer, err)
}
