// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
)

// findEvery is how often members that gossip misses are looked for, findTimeout the
// bound of one round. A complete cluster pays nothing.
const (
	findEvery   = 2 * time.Second
	findTimeout = 2 * time.Second
)

// findMembers looks for the members that gossip misses. It asks by address, not by id: nodes may
// have moved, also to each other's addresses, or all at once. The handshake of the peer port
// refuses a node of another cluster.
func (r *roster) findMembers(ctx context.Context) {
	n := r.node
	for a := range async.PollEach(ctx, findTimeout, r.candidates(r.node.members()), r.askWho) {
		addr, foreign := a.Node, errors.Is(a.Err, peer.ErrWrongCluster)
		if foreign && !r.foreign[addr] {
			n.part("membership").Warn("an address where a member of this cluster was, or that --join names, belongs to another cluster, or to none yet; it is not used",
				"address", addr, "error", a.Err)
		}
		if foreign {
			r.foreign[addr] = true
		} else {
			delete(r.foreign, addr)
		}
		// The member names its own address, because addr may be a name for several nodes.
		at := membership.Address{ID: a.Value.GetNode(), Peer: cmp.Or(a.Value.GetPeerAddress(), addr)}
		_, member := r.node.replica.Configuration().Find(at.ID)
		if known, _ := n.book.Resolve(at.ID); a.Err == nil && member && at.ID != n.id && known != at.Peer {
			n.part("membership").Info("a member has moved", "member", at.ID, "address", at.Peer)
			r.learn(at)
		}
	}
}

// candidates returns the addresses at which a missing member may be: all that were
// known, and those of the start line, except where an alive member is. There are none
// while gossip lists every member as alive.
func (r *roster) candidates(gossiped map[string]gossip.Member) []string {
	alive := func(id string) bool {
		m, listed := gossiped[id]
		return id == r.node.id || listed && m.Liveness == gossip.Alive
	}
	servers := r.node.replica.Configuration().Servers
	if len(servers) > 0 && !slices.ContainsFunc(servers, func(s membership.Server) bool { return !alive(s.ID) }) {
		return nil
	}
	taken := []string{r.node.peerAddr}
	for id, m := range gossiped {
		if alive(id) && m.MetaKnown {
			taken = append(taken, m.Meta.PeerAddress)
		}
	}
	addrs := slices.Clone(r.join)
	for _, a := range r.node.book.Addresses() {
		addrs = append(addrs, a.Peer)
	}
	slices.Sort(addrs)
	return async.Except(slices.Compact(addrs), taken...)
}

// askWho asks the node at addr who it is.
func (r *roster) askWho(ctx context.Context, addr string) (*peerpb.TermResponse, error) {
	conn, err := r.node.port.DialAddress(ctx, addr, false)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	return peerpb.NewPeerClient(conn).Term(ctx, &peerpb.TermRequest{})
}

// learnFromGossip takes up the addresses of all nodes that gossip sees. A new member that looks
// for a majority is known only from gossip.
func (r *roster) learnFromGossip() {
	var seen []membership.Address
	for id, m := range r.node.members() {
		if m.MetaKnown && m.Liveness == gossip.Alive && id != r.node.id {
			seen = append(seen, membership.Address{ID: id, Peer: m.Meta.PeerAddress})
		}
	}
	r.learn(seen...)
}

// learn writes addresses to the book. If that fails, the node stops.
func (r *roster) learn(known ...membership.Address) {
	if err := r.node.book.Learn(known...); err != nil {
		r.node.halt(err)
	}
}
