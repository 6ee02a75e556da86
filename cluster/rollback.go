// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

// This file keeps a node that forgot what it had acknowledged from counting in a majority. That
// happens when its data directory, or its whole machine, was put back from an old copy. Members
// remember how far each other has come. After its start a node speaks raft with a member only once
// that member has told what it remembers. If that is more than the node has, the node stops for
// good, as after the loss of its disk.
//
// When no member is left that remembers, the cluster goes on without what was forgotten. A member
// that has those entries and comes back learns so by the same question. It stops too, with the
// last copy in its directory.

const (
	// progressInterval is how often the node notes how far the others are.
	progressInterval = time.Second
	// rollbackCheckTimeout is for how long a member is refused that can reach this node and
	// cannot be asked.
	rollbackCheckTimeout = 5 * time.Second
)

// updateProgress notes how far the others are, and asks those that have not told yet.
func (r *discovery) updateProgress(ctx context.Context) {
	n, gossiped := r.node, r.node.gossipMembers()
	var ids []string
	for _, s := range r.node.replica.Configuration().Servers {
		ids = append(ids, s.ID)
	}
	others := async.Except(ids, n.id)
	for _, id := range others {
		if m := gossiped[id]; m.Liveness == gossip.Alive && m.MetaKnown {
			r.progress.Learn(id, membership.Mark{Index: m.Meta.AppliedIndex, Term: m.Meta.Term})
		}
		if f, known := r.node.tracker.Follower(id); known {
			r.progress.Learn(id, membership.Mark{Index: f.AppliedIndex})
		}
	}
	// Errors do not matter: raft asks again when it needs the member.
	async.PollAll(ctx, peerCallTimeout, others, func(ctx context.Context, id string) (struct{}, error) { return struct{}{}, r.checkRollback(ctx, id) })
	if len(ids) > 0 {
		r.progress.Retain(ids)
	}
	err := r.progress.Save()
	if err != nil && !r.saveFailed {
		n.componentLog("membership").Warn("what other members have acknowledged is not kept", "error", err)
	}
	r.saveFailed = err != nil
}

// passesRollbackCheck reports whether member has told what it remembers, or cannot be asked for too long.
func (r *discovery) passesRollbackCheck(member string) bool {
	if r.checkRollback(r.loops.Context(), member) == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	since, known := r.refusedSince[member]
	if !known {
		r.refusedSince[member] = time.Now()
	}
	return known && time.Since(since) > rollbackCheckTimeout && r.node.Err() == nil
}

// checkRollback returns nil once member has told what it remembers of this node, and that is
// not more than the node has.
func (r *discovery) checkRollback(ctx context.Context, member string) error {
	r.mu.Lock()
	recalled := r.checked[member]
	r.mu.Unlock()
	if recalled {
		return nil
	}
	raft := r.node.replica.current()
	if raft == nil {
		return errQuiesced
	}
	ctx, cancel := context.WithTimeout(ctx, peerCallTimeout)
	defer cancel()
	index, term := raft.Committed()
	answer, err := peer.Call(ctx, r.node.port, member, peerpb.PeerClient.Recall, &peerpb.RecallRequest{CommittedIndex: index, CommittedTerm: term}, grpc.WaitForReady(true))
	if err != nil && hawser.CodeOf(err) != hawser.CodeUnimplemented { // a node of 4d792ae remembers nothing
		return err
	}
	if err := r.compareProgress(member, raft, answer); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checked[member] = true
	delete(r.refusedSince, member)
	return nil
}

// compareProgress compares what member said with what this node has, and stops the node if it
// must not go on.
func (r *discovery) compareProgress(member string, raft *consensus.Replica, answer *peerpb.RecallResponse) error {
	known := membership.Mark{Index: answer.GetIndex(), Term: answer.GetTerm()}
	applied, _ := r.node.machine.Applied()
	own := membership.Mark{Index: max(raft.LastIndex(), applied), Term: raft.Term()}
	dir := r.node.dir.Path()
	var err error
	switch {
	case answer.GetOtherTerm() != 0:
		index, term := raft.Committed()
		err = consensus.Contradicted(dir, fmt.Sprintf("entry %d of term %d is committed here, and at %s entry %d of term %d is",
			index, term, member, answer.GetOtherIndex(), answer.GetOtherTerm()))
	case own.Behind(known):
		err = rolledBackError(dir, member, own, known)
	default:
		return nil
	}
	r.node.halt(errors.Join(err, consensus.Quarantine(r.node.dir.FS(), dir, err)))
	return err
}

func rolledBackError(dir, member string, own, known membership.Mark) error {
	return &halt.Error{
		Reason: halt.RolledBack, Where: dir,
		Err: fmt.Errorf("%s knows that this node had log entry %d and was in term %d, and it has entry %d and is in term %d: the directory, or the whole machine, was put back from a copy",
			member, known.Index, known.Term, own.Index, own.Term),
		Hint: "the node must not vote with it, since it forgot what it had acknowledged: keep the directory, and start with an empty one and --join. " +
			"If most nodes end so, replace none of them: stop the others too, and name all their directories to \"hawser cluster recover DIR...\"",
	}
}

// Recall implements peerpb.PeerServer.
func (p *peerServer) Recall(ctx context.Context, req *peerpb.RecallRequest) (*peerpb.RecallResponse, error) {
	raft := p.node.replica.current()
	if raft == nil {
		return nil, errQuiesced
	}
	caller := peer.CallerID(ctx)
	known := p.node.discovery.progress.Of(caller)
	resp := &peerpb.RecallResponse{Index: known.Index, Term: known.Term}
	resp.OtherIndex, resp.OtherTerm = raft.Contradicts(req.GetCommittedIndex(), req.GetCommittedTerm())
	return resp, nil
}

// checkedDialer opens raft streams only to members that have told what they remember.
type checkedDialer struct {
	*peer.RaftStreams
	discovery *discovery
}

var _ consensus.Dialer = checkedDialer{}

// Dial implements consensus.Dialer.
func (s checkedDialer) Dial(member string, timeout time.Duration) (net.Conn, error) {
	if err := s.discovery.checkRollback(s.discovery.loops.Context(), member); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "ask what the member remembers of this node", Key: member, Err: err}
	}
	return s.RaftStreams.Dial(member, timeout)
}
