// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
)

// Manager executes the membership changes that operators request. Its methods work only on the
// leader, and return CodeNotLeader elsewhere. Callers identify a node by its ServerID, or by its
// name if that is unique.
//
// Errors carry hawser codes: NotFound for an unknown node, Invalid for an ambiguous name, and
// Refused if the cluster's state does not allow the change. Errors of the change itself are
// returned unchanged.
type Manager struct {
	self     string
	raft     Raft
	progress Progress
	gossip   Gossip
	maxLag   uint64
}

// NewManager returns a manager for the node self. It refuses to promote a standby that is more than
// 1,024 entries behind.
func NewManager(self string, raft Raft, progress Progress, gossip Gossip) *Manager {
	return &Manager{self: self, raft: raft, progress: progress, gossip: gossip, maxLag: 1024}
}

// Promote turns a standby into a voter. Promoting a voter does nothing. expect is the index of the
// configuration that the caller saw, or 0 to accept any.
func (m *Manager) Promote(ctx context.Context, node string, expect uint64) error {
	conf, err := m.configuration("promote", node, expect)
	if err != nil {
		return err
	}
	server, err := find("promote", conf, node)
	if err != nil || server.Voter {
		return err
	}
	m.awaitContact(ctx, conf)
	if err := m.checkStandby(server.ID, hawser.CodeRefused); err != nil {
		return err
	}
	return m.raft.Promote(ctx, server.ID, conf.Index)
}

// checkStandby returns an error if a standby cannot be promoted now. If waiting may help, the error has
// the code notYet.
func (m *Manager) checkStandby(id string, notYet hawser.Code) error {
	f, _ := m.progress.Follower(id)
	switch {
	case f.NeverVote:
		return hawser.Errorf(hawser.CodeRefused, "promote", id, "the node runs with --never-vote; restart it without that flag, or promote another standby")
	case !inContact(m.progress, id):
		return hawser.Errorf(notYet, "promote", id, "the leader has no contact with this node")
	case f.Lag > m.maxLag:
		return hawser.Errorf(notYet, "promote", id, "the node is %d entries behind; retry when it is at most %d entries behind", f.Lag, m.maxLag)
	}
	return nil
}

// groupWait limits one call of AwaitPromotable. It is shorter than one attempt of a client.
const groupWait = 3 * time.Second

// AwaitPromotable waits briefly until each of the nodes is a voter, or can be promoted. It returns
// CodeUnavailable if a node has not caught up by then.
func (m *Manager) AwaitPromotable(ctx context.Context, nodes []string) error {
	ctx, cancel := context.WithTimeout(ctx, groupWait)
	defer cancel()
	for {
		err := m.checkGroup(nodes)
		if hawser.CodeOf(err) != hawser.CodeUnavailable || !async.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

func (m *Manager) checkGroup(nodes []string) error {
	conf, err := m.configuration("promote", "", 0)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		server, err := find("promote", conf, node)
		if err != nil {
			return err
		}
		if server.Voter {
			continue
		}
		if err := m.checkStandby(server.ID, hawser.CodeUnavailable); err != nil {
			return err
		}
	}
	return nil
}

// Remove removes a node from the cluster. Removing a ServerID that is not a member succeeds,
// because the call may be a retry. The last voter is never removed, and a removal that leaves no
// live majority requires force. The leader does not remove itself: it transfers leadership and
// returns CodeNotLeader, so that the caller retries at the new leader.
func (m *Manager) Remove(ctx context.Context, node string, expect uint64, force bool) error {
	conf, err := m.configuration("remove", node, expect)
	if err != nil {
		return err
	}
	server, err := find("remove", conf, node)
	if hawser.CodeOf(err) == hawser.CodeNotFound && datadir.CheckNodeID(node) == nil {
		return nil
	}
	if err != nil {
		return err
	}
	if server.Voter {
		m.awaitContact(ctx, conf)
		if err := m.removable(conf, server.ID, force); err != nil {
			return err
		}
	}
	if server.ID != m.self {
		return m.raft.Remove(ctx, server.ID, conf.Index)
	}
	if err := m.raft.Transfer(ctx, ""); err != nil {
		return fmt.Errorf("remove %s: transfer leadership: %w", server.ID, err)
	}
	return &hawser.Error{Code: hawser.CodeNotLeader, Op: "remove", Key: server.ID, Msg: "the node was the leader and has transferred leadership; retry at the new leader"}
}

func (m *Manager) removable(conf Configuration, id string, force bool) error {
	rest := conf.voters() - 1
	if rest == 0 {
		return hawser.Errorf(hawser.CodeRefused, "remove", id, "cannot remove the last voter")
	}
	live := 0
	for _, s := range conf.Servers {
		if s.Voter && s.ID != id && m.live(s.ID) {
			live++
		}
	}
	if need := rest/2 + 1; live < need && !force {
		return hawser.Errorf(hawser.CodeRefused, "remove", id, "the cluster would lose quorum (%d other voters, %d alive, %d required); add or repair nodes first, or force the removal", rest, live, need)
	}
	return nil
}

// Transfer transfers leadership to a voter. An empty name selects the most up-to-date voter.
func (m *Manager) Transfer(ctx context.Context, node string) error {
	conf, err := m.configuration("transfer", node, 0)
	if err != nil {
		return err
	}
	if node == "" {
		if conf.voters() < 2 {
			return hawser.Errorf(hawser.CodeRefused, "transfer", m.self, "the leader is the only voter")
		}
		return m.raft.Transfer(ctx, "")
	}
	server, err := find("transfer", conf, node)
	m.awaitContact(ctx, conf)
	switch {
	case err != nil || server.ID == m.self:
		return err
	case !server.Voter:
		return hawser.Errorf(hawser.CodeRefused, "transfer", server.ID, "the node is a standby; promote it first")
	case !m.live(server.ID):
		return hawser.Errorf(hawser.CodeRefused, "transfer", server.ID, "the leader has no contact with this node")
	}
	return m.raft.Transfer(ctx, server.ID)
}

// settleTime is the max time that an operator's call waits for a new leader to hear from its
// followers before evaluating them.
const settleTime = 1500 * time.Millisecond

// awaitContact waits up to settleTime for contact with every other member. A newly elected leader
// has not heard from any member yet.
func (m *Manager) awaitContact(ctx context.Context, conf Configuration) {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	for slices.ContainsFunc(conf.Servers, func(s Server) bool { return s.ID != m.self && !inContact(m.progress, s.ID) }) {
		if !async.Sleep(ctx, settleTime/30) {
			return
		}
	}
}

// live reports whether the leader has Raft contact with the member, and gossip does not report it
// as dead or left.
func (m *Manager) live(id string) bool {
	if id == m.self {
		return true
	}
	liveness := m.gossip(id)
	return inContact(m.progress, id) && liveness != policy.Dead && liveness != policy.Left
}

func (m *Manager) configuration(op, node string, expect uint64) (Configuration, error) {
	if !m.raft.IsLeader() {
		return Configuration{}, &hawser.Error{Code: hawser.CodeNotLeader, Op: op, Key: node}
	}
	conf := m.raft.Configuration()
	if expect != 0 && expect != conf.Index {
		return conf, hawser.Errorf(hawser.CodeRefused, op, node, "the configuration has changed (index %d, expected %d); check the members and retry", conf.Index, expect)
	}
	return conf, nil
}

func find(op string, conf Configuration, node string) (Server, error) {
	if s, ok := conf.Find(node); ok {
		return s, nil
	}
	var same []string
	for _, s := range conf.Servers {
		if node != "" && datadir.NodeName(s.ID) == node {
			same = append(same, s.ID)
		}
	}
	switch len(same) {
	case 0:
		return Server{}, &hawser.Error{Code: hawser.CodeNotFound, Op: op, Key: node, Msg: "the node is not a member of the cluster"}
	case 1:
		s, _ := conf.Find(same[0])
		return s, nil
	}
	return Server{}, &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: node, Msg: "matches several members; use one of these IDs: " + strings.Join(same, ", ")}
}
