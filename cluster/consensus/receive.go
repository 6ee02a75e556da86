// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"
)

// receiver is the part of its replica that the transport uses.
type receiver interface {
	// Term returns raft's term.
	Term() uint64
	// Holds reports whether the log has the entry.
	Holds(id entryID) bool
	// Emptied returns the last entry of the snapshot if the log is empty, else zeros.
	Emptied() entryID
	// Applied returns the index that the machine applied.
	Applied() uint64
	// Offered tells the replica that it needs a checkpoint, and reports whether it has just adopted one.
	Offered() (adopted bool)
	// Candidate returns the id as which a candidate is presented to raft.
	Candidate(id []byte) []byte
	// Behind reports whether the machine is so far behind that new entries wait.
	Behind() bool
	// SendsTo reports whether raft leads in term and the peer is a member.
	SendsTo(id string, term uint64) bool
}

// dispatch hands incoming requests to raft.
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

// skipCovered takes the entries out of req that a snapshot covers, which has emptied the log. A leader
// that does not know of the snapshot goes back to entry 1, and raft would store the log from there: it
// would end before the snapshot, take no entry after it, and count as damaged at the next start. The
// covered entries are committed, so the leader may count them as stored.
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
	if len(req.Entries) == 0 {
		// raft would commit up to where it believes that its log ends, and the leader has confirmed no entry there.
		req.LeaderCommitIndex = 0
	}
}

// Candidate implements receiver. Raft votes only for a voter of the configuration that it knows.
// A replica that was down while a voter was replaced knows an old configuration. If the new voter
// needs that replica's vote, the cluster never gets a leader. So the replica presents an unknown
// candidate to raft under the id of a known voter. Raft still compares terms and logs, and uses the
// id for nothing else. The stream layer decides who may ask for a vote at all.
func (i *inbound) Candidate(id []byte) []byte {
	voters := (*Replica)(i).Configuration().Voters()
	if len(voters) == 0 || slices.Contains(voters, string(id)) {
		return id
	}
	return []byte(voters[0])
}

// verifyEntries checks entries as they arrive, so that raft never sees a
// damaged one: it could not refuse it without losing its place.
func verifyEntries(entries []*raft.Log) error {
	for _, e := range entries {
		if err := verifyEntry(e); err != nil {
			return err
		}
	}
	return nil
}

// forward hands rpc to raft; it waits while raft is busy.
func (t *transport) forward(rpc raft.RPC) {
	select {
	case t.consumer <- rpc:
	case <-t.failStop.stopped:
		rpc.Respond(nil, errors.New("this node stopped"))
	case <-t.stopping:
		rpc.Respond(nil, raft.ErrTransportShutdown)
	}
}

// errFetching answers an offer of a checkpoint. Leaders of all releases match its text.
var errFetching = errors.New("this node fetches a checkpoint itself")

// answerOffer answers a leader whose log does not reach back to this replica; see
// transport.InstallSnapshot. Raft never sees the request: the replica fetches a checkpoint itself,
// and takes it over by [Adopt]. Success tells the leader to continue with entries. An answer in the
// leader's term with neither success nor an error would ask for the checkpoint, and is never given.
func (t *transport) answerOffer(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	answer := &raft.InstallSnapshotResponse{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: []byte(t.id)},
		Term:      max(req.Term, t.receiver.Term()),
	}
	offered := entryID{req.LastLogIndex, req.LastLogTerm}
	// No leader sends data unasked. If one does, the data comes before the next request.
	_, err := io.Copy(io.Discard, rpc.Reader)
	switch {
	case err != nil, req.Term < answer.Term:
	case t.receiver.Holds(offered):
		answer.Success = true
	case offered.index <= t.receiver.Applied():
		err = fmt.Errorf("snapshot at %d is behind the machine, which applied %d", offered.index, t.receiver.Applied())
	case t.receiver.Offered() && req.Size == 0: // success after data would count as a match
		answer.Success = true
	default:
		err = errFetching
	}
	rpc.Respond(answer, err)
}
