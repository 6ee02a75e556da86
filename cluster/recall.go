// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/peerpb"
	"github.com/hawserdb/hawser/internal/wire"
)

const (
	// recallEvery is how often the node looks how far the others are.
	recallEvery = time.Second
	// recallTimeout bounds one question.
	recallTimeout = time.Second
	// recallPatience is for how long a member is refused that can reach this node and
	// cannot be asked.
	recallPatience = 5 * time.Second
)

// recall keeps a node that forgot what it had acknowledged from counting in a majority:
// one whose data directory, or whole machine, was put back from an old copy. Members
// remember how far each other has come. After its start a node speaks raft with a
// member only once that one has told what it remembers. If that is more than the node
// has, it stops for good, as after the loss of its disk.
//
// When nobody is left who remembers, the cluster goes on without what was forgotten. A
// member that has it and comes back learns so by the same question, and stops too, with
// the last copy in its directory.
type recall struct {
	core  *core
	marks *membership.Marks
	ctx   context.Context //nolint:containedctx // ends all questions at close: raft gives none
	stop  context.CancelFunc
	done  sync.WaitGroup
	// unsaved says that the marks could not be written, which is logged once. Owned by run.
	unsaved bool

	mu sync.Mutex
	// met are the members that have told; refused is since when one that cannot be asked
	// has been refused. Both guarded by mu.
	met     map[string]bool
	refused map[string]time.Time
}

func newRecall(c *core) (*recall, error) {
	marks, err := membership.OpenMarks(c.node.dir.FS(), c.node.dir.Path())
	if err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: c.node.dir.Path(), Err: err}
	}
	ctx, stop := context.WithCancel(context.Background())
	return &recall{core: c, marks: marks, ctx: ctx, stop: stop, met: map[string]bool{}, refused: map[string]time.Time{}}, nil
}

// start begins to look at the others.
func (r *recall) start() { r.done.Go(func() { r.run(r.ctx) }) }

func (r *recall) close() error {
	r.stop()
	r.done.Wait()
	return r.marks.Close()
}

func (r *recall) run(ctx context.Context) {
	ticker := time.NewTicker(recallEvery)
	defer ticker.Stop()
	for {
		r.look(ctx)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// look notes how far the others are, and asks those that have not told yet.
func (r *recall) look(ctx context.Context) {
	gossiped := r.core.members()
	var ids []string
	var asks sync.WaitGroup
	for _, s := range r.core.replica.Configuration().Servers {
		ids = append(ids, s.ID)
		if s.ID == r.core.node.id {
			continue
		}
		if m := gossiped[s.ID]; m.Liveness == gossip.Alive && m.MetaKnown {
			r.marks.Learn(s.ID, membership.Mark{Index: m.Meta.AppliedIndex, Term: m.Meta.Term})
		}
		if f, told := r.core.tracker.Follower(s.ID); told {
			r.marks.Learn(s.ID, membership.Mark{Index: f.AppliedIndex})
		}
		asks.Go(func() { _ = r.meet(ctx, s.ID) }) // raft asks again when it needs the member
	}
	asks.Wait()
	if len(ids) > 0 {
		r.marks.Retain(ids)
	}
	err := r.marks.Save()
	if err != nil && !r.unsaved {
		r.core.node.part("membership").Warn("what other members have acknowledged is not kept", "error", err)
	}
	r.unsaved = err != nil
}

// allow reports whether member may speak raft with this node.
func (r *recall) allow(member string) bool {
	if r.meet(r.ctx, member) == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	since, known := r.refused[member]
	if !known {
		r.refused[member] = time.Now()
	}
	return known && time.Since(since) > recallPatience && r.core.node.Err() == nil
}

// meet returns nil once member has told what it remembers of this node, and that is
// not more than the node has.
func (r *recall) meet(ctx context.Context, member string) error {
	r.mu.Lock()
	met := r.met[member]
	r.mu.Unlock()
	if met {
		return nil
	}
	raft := r.core.replica.now()
	if raft == nil {
		return errQuiesced
	}
	answer, err := r.ask(ctx, member, raft)
	if err == nil {
		err = r.judge(member, raft, answer)
	}
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.met[member] = true
	delete(r.refused, member)
	return nil
}

func (r *recall) ask(ctx context.Context, member string, raft *consensus.Replica) (*peerpb.RecallResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, recallTimeout)
	defer cancel()
	conn, err := r.core.node.port.Conn(member)
	if err != nil {
		return nil, err
	}
	index, term := raft.Committed()
	answer, err := peerpb.NewPeerClient(conn).Recall(ctx, &peerpb.RecallRequest{CommittedIndex: index, CommittedTerm: term}, grpc.WaitForReady(true))
	if grpcstatus.Code(err) == codes.Unimplemented {
		return &peerpb.RecallResponse{}, nil // an older node, which remembers nothing
	}
	return answer, wire.FromStatus(err)
}

// judge compares what member said with what this node has, and stops the node if it
// must not go on.
func (r *recall) judge(member string, raft *consensus.Replica, answer *peerpb.RecallResponse) error {
	known := membership.Mark{Index: answer.GetIndex(), Term: answer.GetTerm()}
	applied, _ := r.core.node.machine.Applied()
	own := membership.Mark{Index: max(raft.LastIndex(), applied), Term: raft.Term()}
	dir := r.core.node.dir.Path()
	var err error
	switch {
	case answer.GetOtherTerm() != 0:
		index, term := raft.Committed()
		err = consensus.Contradicted(dir, fmt.Sprintf("entry %d of term %d is committed here, and at %s entry %d of term %d is",
			index, term, member, answer.GetOtherIndex(), answer.GetOtherTerm()))
	case own.Behind(known):
		err = rolledBack(dir, member, own, known)
	default:
		return nil
	}
	r.core.node.halt(errors.Join(err, consensus.Quarantine(r.core.node.dir.FS(), dir, err)))
	return err
}

func rolledBack(dir, member string, own, known membership.Mark) error {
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
	c, err := p.node.runningCore()
	if err != nil {
		return nil, err
	}
	raft := c.replica.now()
	if raft == nil {
		return nil, errQuiesced
	}
	caller, _ := peer.RemoteFrom(ctx)
	known := c.recall.marks.Of(caller.NodeID)
	resp := &peerpb.RecallResponse{Index: known.Index, Term: known.Term}
	resp.OtherIndex, resp.OtherTerm = raft.Contradicts(req.GetCommittedIndex(), req.GetCommittedTerm())
	return resp, nil
}

// recalling opens raft streams only to members that have told what they remember.
type recalling struct {
	*peer.RaftStreams
	recall *recall
}

var _ consensus.Dialer = recalling{}

// Dial implements consensus.Dialer.
func (s recalling) Dial(member string, timeout time.Duration) (net.Conn, error) {
	if err := s.recall.meet(s.recall.ctx, member); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "ask what the member remembers of this node", Key: member, Err: err}
	}
	return s.RaftStreams.Dial(member, timeout)
}
