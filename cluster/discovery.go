// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

const (
	// peerCallTimeout bounds a question of the roster to other nodes.
	peerCallTimeout = time.Second
	// pollMembersInterval is how often a node without a leader asks who the members are.
	pollMembersInterval = 2 * time.Second
	// contactTTL is how long an answer to that question shows that a node is there.
	contactTTL = 10 * time.Second
)

// discovery is what this node knows of the other nodes beyond raft's configuration. It asks them
// three questions, each in a loop:
//
//   - Who are the members now? Asked while no leader is known; this file.
//   - Who is at this address? Asked while gossip misses a member; roster_addresses.go.
//   - What do you remember of me? Asked once after each start; roster_marks.go.
//
// A complete cluster with a leader therefore sends no questions.
type discovery struct {
	node  *Node
	loops async.Group
	// join has the peer addresses of the start line.
	join []string
	// progress has how far the other members have come.
	progress *membership.Marks

	// Each of these belongs to one loop. leftOut counts the rounds in a row in which every answer
	// left this node out. foreign has the addresses that belonged to another cluster when they
	// were last asked. unsaved says that the marks could not be written.
	absentRounds int
	foreign      map[string]bool
	saveFailed   bool

	mu sync.Mutex // guards all below
	// configured has the ids of the node's latest configuration.
	configured []string
	// reported is the newest configuration that another member has reported. It is a rumour, which
	// may come to nothing, if that member had no leader.
	reported      []string
	reportedIndex uint64
	unconfirmed   bool
	// leaderSeen is when the node last knew a leader, zero if it has not since its start.
	leaderSeen time.Time
	// lastContact has when each node last told who the members are.
	lastContact map[string]time.Time
	// checked has the members that have told what they remember. refused has since when a member
	// that cannot be asked has been refused.
	checked      map[string]bool
	refusedSince map[string]time.Time
}

func openDiscovery(n *Node) (*discovery, error) {
	dir := n.dir
	marks, err := membership.OpenMarks(dir.FS(), dir.Path())
	if err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: dir.Path(), Err: err}
	}
	r := &discovery{
		node: n, progress: marks, foreign: map[string]bool{}, lastContact: map[string]time.Time{}, checked: map[string]bool{}, refusedSince: map[string]time.Time{},
	}
	for _, addr := range n.cfg.Join {
		if canonical, err := membership.CanonicalAddress(addr); err == nil {
			r.join = append(r.join, canonical)
		}
	}
	return r, nil
}

// start begins to ask.
func (r *discovery) start() {
	r.loops.Go(func(ctx context.Context) { async.Every(ctx, pollMembersInterval, func() { r.pollMembers(ctx) }) })
	r.loops.Every(findInterval, r.findMembers)
	r.loops.Every(progressInterval, r.updateProgress)
}

func (r *discovery) close() error {
	r.loops.Close()
	return r.progress.Close()
}

// allowsRaft reports whether node may speak raft with this node.
func (r *discovery) allowsRaft(node string) bool {
	return r.isMember(node) && r.passesRollbackCheck(node)
}

// isMember reports whether node belongs to the cluster, as far as this node knows.
//
// The node's own configuration is the rule. But a node that was down while the others replaced
// each other has an old configuration. Today's leader, or a candidate that needs this node's vote,
// may not be in it, and could never bring the news. So the node also believes a newer configuration
// that another node reports. Both sides have proved that they know the cluster secret, and raft
// still checks terms and logs.
func (r *discovery) isMember(node string) bool {
	unconfigured := len(r.node.replica.Configuration().Servers) == 0
	return unconfigured && r.node.dir.Node().State().Founder(node) || slices.Contains(r.members(), node)
}

// members returns the ids of the node's own configuration, and of a newer one that was reported. A
// node that was taken in a moment ago has no configuration yet, and goes by its address book.
func (r *discovery) members() (ids []string) {
	configuration := r.node.replica.Configuration()
	if len(configuration.Servers) == 0 {
		if r.node.dir.Node().State().ClusterID.IsZero() {
			return nil
		}
		return r.node.addressBook.IDs()
	}
	for _, s := range configuration.Servers {
		ids = append(ids, s.ID)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reportedIndex > configuration.Index {
		ids = append(ids, async.Except(r.reported, ids...)...)
	}
	return ids
}

// others returns the members except this node.
func (r *discovery) others() []string { return async.Except(r.members(), r.node.id) }

// leaderless returns for how long the node has known no leader, 0 while it knows one. After
// a start without one it is the age of the newest entry that the node's state reflects.
func (r *discovery) leaderless() time.Duration {
	leader := r.node.replica.Leader()
	r.mu.Lock()
	defer r.mu.Unlock()
	if leader != "" {
		r.leaderSeen = time.Now()
		return 0
	}
	since := r.leaderSeen
	if since.IsZero() {
		since = r.node.machine.Info().Time
	}
	return max(time.Since(since), 1)
}

// inContact reports whether node has answered of late. Members are asked only while the node
// knows no leader.
func (r *discovery) inContact(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.lastContact[node]) < contactTTL
}

// setConfiguration takes the node's new configuration, and returns the members that have left.
func (r *discovery) setConfiguration(ids []string) (removed []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	removed, r.configured = async.Except(r.configured, ids...), ids
	for _, id := range removed {
		delete(r.lastContact, id)
	}
	return removed
}

// pollMembers asks every known node who the members are, unless this node knows a leader.
//
// This node was removed if every node that has a leader leaves it out, in two rounds in a row.
// Those nodes are at least as far as this one, and a node that is being taken in is in the
// configuration before it is told so.
func (r *discovery) pollMembers(ctx context.Context) {
	if r.leaderless() == 0 {
		return
	}
	n := r.node
	r.learnFromGossip()
	withLeader, withoutSelf := 0, 0
	for a := range async.PollEach(ctx, peerCallTimeout, async.Except(n.addressBook.IDs(), n.id), func(ctx context.Context, node string) (*peerpb.BookResponse, error) {
		return peer.Call(ctx, r.node.port, node, peerpb.PeerClient.Book, &peerpb.BookRequest{})
	}) {
		if a.Err != nil {
			continue
		}
		r.mu.Lock()
		r.lastContact[a.Node] = time.Now()
		r.mu.Unlock()
		if a.Value.GetConfigurationIndex() < r.node.replica.Configuration().Index {
			continue
		}
		if ids := r.learnMembers(a.Value); a.Value.GetLeader() != "" {
			withLeader++
			if !slices.Contains(ids, n.id) {
				withoutSelf++
			}
		}
	}
	if withLeader == 0 || withoutSelf < withLeader {
		r.absentRounds = 0
	} else if r.absentRounds++; r.absentRounds >= 2 {
		n.haltRemoved()
	}
}

// learnMembers takes up a reported configuration with its addresses, and returns its ids.
func (r *discovery) learnMembers(book *peerpb.BookResponse) (ids []string) {
	var known []membership.Address
	for _, m := range book.GetMembers() {
		ids = append(ids, m.GetId())
		known = append(known, membership.Address{ID: m.GetId(), Peer: m.GetPeerAddress()})
	}
	r.learn(known...)
	r.mu.Lock()
	defer r.mu.Unlock()
	unconfirmed := book.GetLeader() == ""
	if book.GetConfigurationIndex() >= r.reportedIndex || r.unconfirmed && !unconfirmed {
		r.reported, r.reportedIndex, r.unconfirmed = ids, book.GetConfigurationIndex(), unconfirmed
	}
	return ids
}

// Book implements peerpb.PeerServer. A node that was started again learns what is
// committed from a leader. Without one it tells what it has, for others to let it
// and its candidates in.
func (p *peerServer) Book(context.Context, *peerpb.BookRequest) (*peerpb.BookResponse, error) {
	configuration, leader := p.node.replica.Configuration(), p.node.replica.Leader()
	if leader != "" && p.node.replica.CommitIndex() < configuration.Index {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "book", Msg: "the newest configuration known here is not known to be committed"}
	}
	resp := &peerpb.BookResponse{Leader: leader, ConfigurationIndex: configuration.Index}
	for _, s := range configuration.Servers {
		addr, _ := p.node.addressBook.Resolve(s.ID)
		resp.Members = append(resp.Members, &peerpb.Node{Id: s.ID, PeerAddress: addr, Voter: s.Voter})
	}
	return resp, nil
}

// findInterval is how often members that gossip misses are looked for, findTimeout the
// bound of one round. A complete cluster pays nothing.
const (
	findInterval = 2 * time.Second
	findTimeout  = 2 * time.Second
)

// findMembers looks for the members that gossip misses. It asks by address, not by id: nodes may
// have moved, also to each other's addresses, or all at once. The handshake of the peer port
// refuses a node of another cluster.
func (r *discovery) findMembers(ctx context.Context) {
	n := r.node
	for a := range async.PollEach(ctx, findTimeout, r.candidates(r.node.gossipMembers()), r.identify) {
		addr, foreign := a.Node, errors.Is(a.Err, peer.ErrWrongCluster)
		if foreign && !r.foreign[addr] {
			n.componentLog("membership").Warn("an address where a member of this cluster was, or that --join names, belongs to another cluster, or to none yet; it is not used",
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
		if known, _ := n.addressBook.Resolve(at.ID); a.Err == nil && member && at.ID != n.id && known != at.Peer {
			n.componentLog("membership").Info("a member has moved", "member", at.ID, "address", at.Peer)
			r.learn(at)
		}
	}
}

// candidates returns the addresses at which a missing member may be: all that were
// known, and those of the start line, except where an alive member is. There are none
// while gossip lists every member as alive.
func (r *discovery) candidates(gossiped map[string]gossip.Member) []string {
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
	for _, a := range r.node.addressBook.Addresses() {
		addrs = append(addrs, a.Peer)
	}
	slices.Sort(addrs)
	return async.Except(slices.Compact(addrs), taken...)
}

// identify asks the node at addr who it is.
func (r *discovery) identify(ctx context.Context, addr string) (*peerpb.TermResponse, error) {
	conn, err := r.node.port.DialAddress(ctx, addr, false)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	return peerpb.NewPeerClient(conn).Term(ctx, &peerpb.TermRequest{})
}

// learnFromGossip takes up the addresses of all nodes that gossip sees. A new member that looks
// for a majority is known only from gossip.
func (r *discovery) learnFromGossip() {
	var seen []membership.Address
	for id, m := range r.node.gossipMembers() {
		if m.MetaKnown && m.Liveness == gossip.Alive && id != r.node.id {
			seen = append(seen, membership.Address{ID: id, Peer: m.Meta.PeerAddress})
		}
	}
	r.learn(seen...)
}

// learn writes addresses to the book. If that fails, the node stops.
func (r *discovery) learn(known ...membership.Address) {
	if err := r.node.addressBook.Learn(known...); err != nil {
		r.node.halt(err)
	}
}
