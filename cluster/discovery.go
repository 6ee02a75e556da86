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
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

const (
	// peerCallTimeout limits one discovery call to another node.
	peerCallTimeout = time.Second
	// pollMembersInterval is the interval at which a node without a leader asks other nodes for the
	// membership.
	pollMembersInterval = 2 * time.Second
	// contactTTL is the time for which an answer to pollMembers counts as proof that a node is up.
	contactTTL = 10 * time.Second
	// rejoinGrace is the time after a start within which the leader should contact this node. DNS
	// caches may direct the leader to the node's previous address for a minute.
	rejoinGrace = 2 * time.Minute
)

// discovery holds this node's knowledge of other nodes beyond the Raft configuration. It runs three
// loops:
//
//   - pollMembers asks for the current membership while no leader is known.
//   - findMembers asks which node is at an address while gossip does not list some member as alive.
//   - updateProgress asks each member, once after each start, for this node's last known progress
//     (see rollback.go).
//
// A cluster that has a leader and no missing member therefore sends no discovery calls.
type discovery struct {
	node  *Node
	loops async.Group
	// join holds the canonical form of the addresses in Config.Join.
	join []string
	// progress records the last known log index and term of each other member.
	progress *datadir.PeerProgress

	// These fields need no lock, because only one goroutine uses each.
	//
	//   - absentRounds counts the consecutive polls in which this node was missing from the
	//     configuration of every node that has a leader.
	//   - foreign holds the addresses that belonged to another cluster at the last call.
	//   - saveFailed is true if the last write of progress failed.
	absentRounds int
	foreign      map[string]bool
	saveFailed   bool

	mu sync.Mutex // guards the fields below
	// configured holds the IDs in this node's latest Raft configuration.
	configured []string
	// reported is the newest configuration that another member has reported. unconfirmed is true if
	// that member had no leader, so that the configuration may never be committed.
	reported      []string
	reportedIndex uint64
	unconfirmed   bool
	// leaderSeen is when the node last knew a leader. It is zero if the node has known none since
	// it started.
	leaderSeen time.Time
	// leaderReported is when another member last answered pollMembers with a leader.
	leaderReported time.Time
	// lastContact records when each node last answered pollMembers.
	lastContact map[string]time.Time
	// checked holds the members that have confirmed that this node's log was not rolled back. If a
	// member cannot be called for that check, this node refuses its Raft connections for a while.
	// refusedSince records when the refusals began.
	checked      map[string]bool
	refusedSince map[string]time.Time
}

func openDiscovery(n *Node) (*discovery, error) {
	dir := n.dir
	marks, err := datadir.OpenPeerProgress(dir.FS(), dir.Path())
	if err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: dir.Path(), Err: err}
	}
	r := &discovery{
		node: n, progress: marks, foreign: map[string]bool{}, lastContact: map[string]time.Time{}, checked: map[string]bool{}, refusedSince: map[string]time.Time{},
	}
	for _, addr := range n.cfg.Join {
		if canonical, err := datadir.CanonicalAddress(addr); err == nil {
			r.join = append(r.join, canonical)
		}
	}
	return r, nil
}

// start starts the background goroutines of discovery.
func (r *discovery) start() {
	r.loops.Go(func(ctx context.Context) { async.Every(ctx, pollMembersInterval, func() { r.pollMembers(ctx) }) })
	r.loops.Every(findInterval, r.findMembers)
	r.loops.Every(progressInterval, r.updateProgress)
}

func (r *discovery) close() error {
	r.loops.Close()
	return r.progress.Close()
}

// allowsRaft reports whether node may open a Raft connection to this node.
func (r *discovery) allowsRaft(node string) bool {
	return r.isMember(node) && r.passesRollbackCheck(node)
}

// isMember reports whether node belongs to the cluster, as far as this node knows.
//
// Normally this node's own configuration decides. But that configuration is stale if other members
// were replaced while this node was down. It may lack the current leader, or a candidate that needs
// this node's vote, and those nodes could then never deliver the new configuration. So the node
// also trusts a newer configuration that another node reports. This is safe because both nodes have
// proved that they know the cluster secret, and Raft still checks terms and logs.
func (r *discovery) isMember(node string) bool {
	unconfigured := len(r.node.replica.Configuration().Servers) == 0
	return unconfigured && r.node.dir.Node().State().IsInitialMember(node) || slices.Contains(r.members(), node)
}

// members returns the IDs in this node's configuration and in any newer reported configuration. A
// node that has just joined has no configuration yet, and uses its address book.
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

// leaderless returns how long the node has known no leader, or 0 if it knows one. If the node has
// known no leader since it started, the result is the age of the last applied entry.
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

// isRejoining reports whether this node has recently started, and is waiting for the first contact
// from a leader that other members follow.
func (r *discovery) isRejoining() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leaderSeen.IsZero() && time.Since(r.node.started) < rejoinGrace && time.Since(r.leaderReported) < contactTTL
}

// inContact reports whether node has answered recently. Members are polled only while this node
// knows no leader.
func (r *discovery) inContact(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.lastContact[node]) < contactTTL
}

// setConfiguration records the IDs of a new configuration and returns the members that were
// removed.
func (r *discovery) setConfiguration(ids []string) (removed []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	removed, r.configured = async.Except(r.configured, ids...), ids
	for _, id := range removed {
		delete(r.lastContact, id)
	}
	return removed
}

// pollMembers asks every known node for the membership, unless this node knows a leader.
//
// This node halts as removed if, in two consecutive rounds, every node that has a leader omits this
// node from its configuration. That conclusion is safe for two reasons. Those configurations are at
// least as new as this node's, and a joining node enters the configuration before it is notified.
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
		if leader := a.Value.GetLeader(); leader != "" && leader != n.id {
			r.leaderReported = time.Now()
		}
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

// learnMembers records a reported configuration and its addresses, and returns its IDs.
func (r *discovery) learnMembers(book *peerpb.BookResponse) (ids []string) {
	var known []datadir.Address
	for _, m := range book.GetMembers() {
		ids = append(ids, m.GetId())
		known = append(known, datadir.Address{ID: m.GetId(), Peer: m.GetPeerAddress()})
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

// Book implements peerpb.PeerServer. It returns this node's configuration with the members'
// addresses. A node with a leader answers only if the configuration is committed. After a restart,
// a node without a leader may not know which entries are committed. Such a node answers anyway, so
// that other nodes accept Raft connections from it and from the candidates in its configuration.
func (p *peerServer) Book(context.Context, *peerpb.BookRequest) (*peerpb.BookResponse, error) {
	configuration, leader := p.node.replica.Configuration(), p.node.replica.Leader()
	if leader != "" && p.node.replica.CommitIndex() < configuration.Index {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "book", Msg: "this node cannot confirm that its latest configuration is committed"}
	}
	resp := &peerpb.BookResponse{Leader: leader, ConfigurationIndex: configuration.Index}
	for _, s := range configuration.Servers {
		addr, _ := p.node.addressBook.Resolve(s.ID)
		resp.Members = append(resp.Members, &peerpb.Node{Id: s.ID, PeerAddress: addr, Voter: s.Voter})
	}
	return resp, nil
}

// findInterval is the interval between searches for members that gossip does not list as alive, and
// findTimeout limits one search. No calls are sent while all members are alive.
const (
	findInterval = 2 * time.Second
	findTimeout  = 2 * time.Second
)

// findMembers searches for the members that gossip does not list as alive. It calls addresses
// rather than IDs, because nodes may have moved, even all at once or to each other's addresses. The
// peer handshake rejects nodes of other clusters.
func (r *discovery) findMembers(ctx context.Context) {
	n := r.node
	hasJoined := n.hasJoined() // during a bootstrap, the other nodes have no cluster yet
	for a := range async.PollEach(ctx, findTimeout, r.candidates(r.node.gossipMembers()), r.identify) {
		addr := a.Node
		foreign := hasJoined && errors.Is(a.Err, peer.ErrWrongCluster)
		if foreign && !r.foreign[addr] {
			n.componentLog("membership").Warn("ignoring a former member address or --join address: the node there belongs to another cluster, or to no cluster yet",
				"address", addr, "error", a.Err)
		}
		if foreign {
			r.foreign[addr] = true
		} else {
			delete(r.foreign, addr)
		}
		// Prefer the address that the member reports, because addr may be a DNS name that resolves
		// to several nodes.
		at := datadir.Address{ID: a.Value.GetNode(), Peer: cmp.Or(a.Value.GetPeerAddress(), addr)}
		_, member := r.node.replica.Configuration().Find(at.ID)
		if known, _ := n.addressBook.Resolve(at.ID); a.Err == nil && member && at.ID != n.id && known != at.Peer {
			n.componentLog("membership").Info("member address changed", "member", at.ID, "address", at.Peer)
			r.learn(at)
		}
	}
}

// candidates returns the addresses at which a missing member may be: those in the address book and
// in --join, except the addresses of live members. It returns nil while gossip lists every member
// as alive.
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

// identify asks the node at addr for its ID and peer address.
func (r *discovery) identify(ctx context.Context, addr string) (*peerpb.TermResponse, error) {
	conn, err := r.node.port.DialAddress(ctx, addr, false)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	return peerpb.NewPeerClient(conn).Term(ctx, &peerpb.TermRequest{})
}

// learnFromGossip records the addresses of all nodes that gossip lists as alive. While the cluster
// has no leader, this is the only way to learn the address of a recently added member.
func (r *discovery) learnFromGossip() {
	var seen []datadir.Address
	for id, m := range r.node.gossipMembers() {
		if m.MetaKnown && m.Liveness == gossip.Alive && id != r.node.id {
			seen = append(seen, datadir.Address{ID: id, Peer: m.Meta.PeerAddress})
		}
	}
	r.learn(seen...)
}

// learn writes addresses to the address book. If the write fails, the node halts.
func (r *discovery) learn(known ...datadir.Address) {
	if err := r.node.addressBook.Learn(known...); err != nil {
		r.node.halt(err)
	}
}
