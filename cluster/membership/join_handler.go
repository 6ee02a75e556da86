// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
)

// joinGracePeriod is the grace period during which a newly added node counts as live without any contact.
const joinGracePeriod = 10 * time.Second

// JoinHandlerConfig configures a [JoinHandler].
type JoinHandlerConfig struct {
	Self     string
	Raft     Raft
	Store    datadir.Store
	Book     *datadir.AddressBook
	Progress Progress
	Gossip   Gossip
	// Generation returns the cluster's generation according to the state machine. If it returns 0,
	// the store's generation is used.
	Generation func() uint64
	// Level returns the cluster's feature level.
	Level  func() uint32
	Logger *slog.Logger
}

// JoinHandler handles the Join calls of other nodes.
type JoinHandler struct {
	cfg      JoinHandlerConfig
	joinLock chan struct{} // capacity 1: serialises joins
	joinedAt map[string]time.Time
}

// NewJoinHandler returns a [JoinHandler].
func NewJoinHandler(cfg JoinHandlerConfig) *JoinHandler {
	cfg.Logger = orDiscard(cfg.Logger)
	return &JoinHandler{cfg: cfg, joinLock: make(chan struct{}, 1), joinedAt: map[string]time.Time{}}
}

// Handle adds the calling node as a standby, or redirects it to the leader. caller is the node's
// authenticated ServerID. The call also succeeds for a node that is already a member.
//
// Errors carry codes: Invalid for a malformed request, Refused if the node cannot join in the
// current state, and Unavailable if no leader is known. Errors of the change itself are returned
// unchanged.
func (t *JoinHandler) Handle(ctx context.Context, req *peerpb.JoinRequest, caller string) (*peerpb.JoinResponse, error) {
	node := datadir.Address{ID: req.GetNode().GetId(), Peer: req.GetNode().GetPeerAddress()}
	if err := datadir.CheckAddress(node); err != nil {
		return nil, hawser.Errorf(hawser.CodeInvalid, "join", caller, "%v", err)
	}
	if node.ID != caller {
		return nil, hawser.Errorf(hawser.CodeInvalid, "join", caller, "cannot join on behalf of %s", node.ID)
	}
	if !t.cfg.Raft.IsLeader() {
		return t.redirect(caller)
	}
	select {
	case t.joinLock <- struct{}{}:
		defer func() { <-t.joinLock }()
	case <-ctx.Done():
		return nil, hawser.Errorf(hawser.CodeUnavailable, "join", caller, "another node is joining")
	}
	if err := t.addStandby(ctx, node, req.GetFeatureLevel()); err != nil {
		return nil, err
	}
	return t.answer()
}

func (t *JoinHandler) redirect(caller string) (*peerpb.JoinResponse, error) {
	leader := t.cfg.Raft.Leader()
	addr, known := t.cfg.Book.Resolve(leader)
	if leader == "" || leader == t.cfg.Self || !known {
		return nil, hawser.Errorf(hawser.CodeUnavailable, "join", caller, "this node knows of no leader")
	}
	return &peerpb.JoinResponse{LeaderAddress: addr}, nil
}

func (t *JoinHandler) addStandby(ctx context.Context, node datadir.Address, level uint32) error {
	conf := t.cfg.Raft.Configuration()
	_, member := conf.Find(node.ID)
	if err := t.checkJoin(conf, node, level, member); err != nil {
		return err
	}
	if err := t.cfg.Book.Learn(node); err != nil {
		return err
	}
	if member {
		return nil
	}
	if err := t.cfg.Raft.AddStandby(ctx, node.ID); err != nil {
		return err
	}
	t.joinedAt[node.ID] = time.Now()
	t.cfg.Logger.Info("added node as a standby", "member", node.ID, "address", node.Peer)
	return nil
}

func (t *JoinHandler) checkJoin(conf Configuration, node datadir.Address, level uint32, member bool) error {
	if need := t.cfg.Level(); level < need {
		return hawser.Errorf(hawser.CodeRefused, "join", node.ID, "the node's feature level %d is below the cluster's level %d; start the node with a newer version of hawser", level, need)
	}
	if !member && len(conf.Servers) >= datadir.MaxMembers {
		return hawser.Errorf(hawser.CodeRefused, "join", node.ID, "the cluster is full: it already has %d members", len(conf.Servers))
	}
	for _, s := range conf.Servers {
		if s.ID == node.ID || !t.live(s.ID) {
			continue
		}
		if datadir.NodeName(s.ID) == datadir.NodeName(node.ID) {
			return hawser.Errorf(hawser.CodeRefused, "join", node.ID, "a running node already has the name %q (%s); choose another --name, or stop that node", datadir.NodeName(s.ID), s.ID)
		}
		if addr, known := t.cfg.Book.Resolve(s.ID); known && addr == node.Peer {
			return hawser.Errorf(hawser.CodeRefused, "join", node.ID, "the peer address %s is in use by the running node %s", addr, s.ID)
		}
	}
	return nil
}

// live reports whether a member shows any sign of life. A node whose directory was wiped cannot
// rejoin while its old ID counts as live.
func (t *JoinHandler) live(id string) bool {
	if id == t.cfg.Self || inContact(t.cfg.Progress, id) {
		return true
	}
	for joined, at := range t.joinedAt {
		if time.Since(at) > joinGracePeriod {
			delete(t.joinedAt, joined)
		}
	}
	_, joined := t.joinedAt[id]
	return joined || t.cfg.Gossip(id) == policy.Alive
}

func (t *JoinHandler) answer() (*peerpb.JoinResponse, error) {
	s := t.cfg.Store.State()
	id, generation := s.Identity()
	if g := t.cfg.Generation(); g > 0 {
		generation = g
	}
	resp := &peerpb.JoinResponse{ClusterId: id[:], Generation: generation}
	for _, server := range t.cfg.Raft.Configuration().Servers {
		at := slices.IndexFunc(s.Book, func(a datadir.Address) bool { return a.ID == server.ID })
		if at < 0 {
			continue
		}
		resp.Members = append(resp.Members, &peerpb.Node{Id: server.ID, PeerAddress: s.Book[at].Peer, Voter: server.Voter})
	}
	if id.IsZero() {
		return nil, hawser.Errorf(hawser.CodeInternal, "join", "", "the leader's data directory has no cluster ID")
	}
	return resp, nil
}
