// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
)

// Dialer calls nodes by address, including nodes that are not yet in the same cluster. Its errors
// are human-readable. Both calls return when ctx is done.
type Dialer interface {
	Promise(ctx context.Context, addr string, req *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error)
	Join(ctx context.Context, addr string, req *peerpb.JoinRequest) (*peerpb.JoinResponse, error)
}

// Replica is the part of the node's Raft instance that bootstrap uses. Raft may be open before the
// node has made a promise, provided that Raft runs only under the cluster ID that [datadir.State.Identity]
// returns. Until Raft has a configuration, it must communicate only with the nodes that
// [datadir.State.IsInitialMember] accepts.
type Replica interface {
	// HasState reports whether the disk holds a term, a vote, a log entry or applied state. It also
	// works while Raft is quiesced.
	HasState() bool
	// Quiesce stops Raft, if it is running, so that HasState cannot become true. The caller must
	// call resume exactly once to undo that.
	Quiesce(ctx context.Context) (resume func(), err error)
	// Bootstrap durably writes the first configuration with the given voters.
	Bootstrap(voters []string) error
}

const (
	// bootstrapInterval is the interval between two bootstrap rounds, before jitter. promiseTimeout is the
	// timeout of one call, which takes twelve round trips if the other node calls back.
	bootstrapInterval = 500 * time.Millisecond
	promiseTimeout    = 5 * time.Second
)

// BootstrapConfig configures a [Bootstrapper].
type BootstrapConfig struct {
	Self datadir.Address
	// InitialPeers lists the initial peers. If it is empty, the node only answers other nodes'
	// requests.
	InitialPeers InitialPeers
	Store        datadir.Store
	Dialer       Dialer
	Replica      Replica
	// FeatureLevel is reported to the cluster if the node joins an existing one.
	FeatureLevel uint32
	Logger       *slog.Logger
	// JoinAfter is the time that a bootstrapping node waits for a running cluster to contact it
	// before it asks to join (default 15 s).
	JoinAfter time.Duration
}

// Bootstrapper bootstraps a cluster by collecting promises. It is safe for concurrent use.
type Bootstrapper struct {
	cfg     BootstrapConfig
	joiner  *Joiner
	waiting atomic.Pointer[string]
	// promising is a lock (capacity 1) that guards changes of the promise.
	promising chan struct{}
	// serial makes the calls to other nodes sequential, for tests.
	serial bool
	// runningSince is when this node first saw that the cluster it promised to join is running but has
	// not contacted it. Only Run uses this field.
	runningSince time.Time
}

// NewBootstrapper returns a [Bootstrapper]. It does nothing until Run is called.
func NewBootstrapper(cfg BootstrapConfig) (*Bootstrapper, error) {
	cfg.JoinAfter = orDefault(cfg.JoinAfter, 15*time.Second)
	cfg.Logger = orDiscard(cfg.Logger)
	if err := datadir.CheckAddress(cfg.Self); err != nil {
		return nil, err
	}
	isMember := !cfg.Store.State().ClusterID.IsZero() // a member does not bootstrap again, so it is harmless if the initial peers list it under another name
	if len(cfg.InitialPeers) > 0 && !isMember && !slices.Contains(cfg.InitialPeers, cfg.Self.Peer) {
		return nil, hawser.Errorf(hawser.CodeInvalid, "bootstrap-expect", "", "the initial peers %s do not include this node's address %s", cfg.InitialPeers, cfg.Self.Peer)
	}
	if node := cfg.Store.State().Node; node != cfg.Self.ID {
		return nil, fmt.Errorf("membership: the store belongs to node %s, not %s", node, cfg.Self.ID)
	}
	f := &Bootstrapper{cfg: cfg, promising: make(chan struct{}, 1)}
	f.joiner = newJoiner(JoinConfig{
		Self: cfg.Self, FeatureLevel: cfg.FeatureLevel, Dialer: cfg.Dialer, Store: cfg.Store, Logger: cfg.Logger, AttemptTimeout: promiseTimeout,
	})
	return f, nil
}

// Run retries until the node belongs to a cluster, and then returns nil. A node belongs to a
// cluster if it has Raft state, has bootstrapped a cluster, or has joined an existing one. Run
// periodically logs the reason for waiting, which Waiting also returns. It returns ctx's error when
// ctx is done, and a *halt.Error if the directory must not be used. Call it once, and only if
// initial peers are configured.
func (f *Bootstrapper) Run(ctx context.Context) error {
	report := newReporter(f.cfg.Logger, reportInterval, "bootstrapping the cluster")
	for {
		done, err := f.step(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if done || err != nil {
			f.wait()
			return err
		}
		report.log(f.Waiting())
		if !async.Sleep(ctx, jitter(bootstrapInterval)) {
			return ctx.Err()
		}
	}
}

// Waiting returns the reason why Run is waiting, or "" if it is not.
func (f *Bootstrapper) Waiting() string {
	if s := f.waiting.Load(); s != nil {
		return *s
	}
	return ""
}

func (f *Bootstrapper) wait(problems ...string) {
	s := strings.Join(problems, "; ")
	f.waiting.Store(&s)
}

// step makes one attempt to bootstrap or join the cluster, and reports whether the node now belongs
// to a cluster.
func (f *Bootstrapper) step(ctx context.Context) (bool, error) {
	if done, err := f.checkStarted(); done || err != nil {
		return done, err
	}
	if len(f.cfg.InitialPeers) == 0 {
		return false, errors.New("membership: cannot bootstrap a cluster without initial peers")
	}
	answers := f.ask(ctx, &peerpb.PromiseRequest{StartLine: f.cfg.InitialPeers, Coordinator: f.selfNode()})
	problems := f.problems(answers)
	if running := f.running(answers); len(running) > 0 {
		return f.handleRunningCluster(ctx, running)
	}
	if f.cfg.InitialPeers.coordinator() == f.cfg.Self.Peer {
		return f.coordinate(ctx, answers, problems)
	}
	f.wait(append(problems, f.followerWaitReason())...)
	return false, nil
}

func (f *Bootstrapper) followerWaitReason() string {
	at := f.cfg.InitialPeers.coordinator()
	if p := f.cfg.Store.State().Promise; p != nil {
		return fmt.Sprintf("waiting for the bootstrap of cluster %s by coordinator %s at %s", p.ClusterID.Short(), p.Coordinator.ID, at)
	}
	return fmt.Sprintf("waiting for the coordinator at %s (the lowest address) to start the bootstrap", at)
}

// checkStarted reports whether the node already belongs to a cluster. If the node has Raft state,
// checkStarted persists that fact.
func (f *Bootstrapper) checkStarted() (bool, error) {
	if !f.cfg.Replica.HasState() {
		return !f.cfg.Store.State().ClusterID.IsZero(), nil
	}
	return true, datadir.MarkStarted(f.cfg.Store)
}

func (f *Bootstrapper) selfNode() *peerpb.Node {
	return &peerpb.Node{Id: f.cfg.Self.ID, PeerAddress: f.cfg.Self.Peer, Voter: true}
}

// answer is the response from one of the initial peers.
type answer struct {
	addr string
	resp *peerpb.PromiseResponse // nil if err is set
	err  error
}

func (a answer) clusterID() datadir.ClusterID {
	id, _ := datadir.ClusterIDFromBytes(a.resp.GetClusterId())
	return id
}

// ask sends req to every other address, and returns the answers in order.
func (f *Bootstrapper) ask(ctx context.Context, req *peerpb.PromiseRequest) []answer {
	addrs := async.Except(f.cfg.InitialPeers, f.cfg.Self.Peer)
	concurrency := max(len(addrs), 1)
	if f.serial {
		concurrency = 1
	}
	answers := make([]answer, len(addrs))
	for batch := range slices.Chunk(addrs, concurrency) {
		for a := range async.PollEach(ctx, promiseTimeout, batch, func(ctx context.Context, addr string) (*peerpb.PromiseResponse, error) {
			return f.cfg.Dialer.Promise(ctx, addr, req)
		}) {
			if a.Err == nil && datadir.CheckNodeID(a.Value.GetNode()) != nil {
				a.Err = errors.New("the response has no valid node ID")
			}
			answers[slices.Index(addrs, a.Node)] = answer{a.Node, a.Value, a.Err}
		}
	}
	return answers
}

// problems returns the reasons why the answers do not permit a bootstrap.
func (f *Bootstrapper) problems(answers []answer) []string {
	var problems []string
	at := map[string]string{f.cfg.Self.ID: f.cfg.Self.Peer}
	named := map[string]string{datadir.NodeName(f.cfg.Self.ID): f.cfg.Self.Peer}
	for _, a := range answers {
		if a.err != nil {
			problems = append(problems, fmt.Sprintf("%s does not answer: %v", a.addr, a.err))
			continue
		}
		node := a.resp.GetNode()
		twin, twice := at[node]
		sameName, shared := named[datadir.NodeName(node)]
		switch {
		case twice:
			problems = append(problems, fmt.Sprintf("%s and %s are the same node %s", twin, a.addr, node))
		case shared:
			problems = append(problems, fmt.Sprintf("two nodes have the name %q, at %s and %s; change the --name of one node", datadir.NodeName(node), sameName, a.addr))
		case len(a.resp.GetStartLine()) == 0:
			problems = append(problems, fmt.Sprintf("%s (%s) was started without --bootstrap-expect", a.addr, node))
		case !slices.Equal(a.resp.GetStartLine(), f.cfg.InitialPeers):
			problems = append(problems, fmt.Sprintf("%s (%s) was started with different peer addresses: %s instead of %s",
				a.addr, node, InitialPeers(a.resp.GetStartLine()), f.cfg.InitialPeers))
		case a.resp.GetHasState():
			problems = append(problems, fmt.Sprintf("%s (%s) already belongs to cluster %s", a.addr, node, a.clusterID().Short()))
		}
		at[node], named[datadir.NodeName(node)] = a.addr, a.addr
	}
	return problems
}

// running returns the answers of nodes that belong to a cluster with the same initial peers as this
// node. A replacement node at a new address has different initial peers than the surviving nodes.
// If this node has never made a promise, running therefore ignores that difference when a majority
// of its peers belongs to a cluster.
func (f *Bootstrapper) running(answers []answer) []answer {
	running := slices.DeleteFunc(slices.Clone(answers), func(a answer) bool { return a.err != nil || !a.resp.GetHasState() })
	ours := slices.DeleteFunc(slices.Clone(running), func(a answer) bool { return !slices.Equal(a.resp.GetStartLine(), f.cfg.InitialPeers) })
	if len(ours) == 0 && 2*len(running) > len(f.cfg.InitialPeers) && f.cfg.Store.State().Promise == nil {
		return running
	}
	return ours
}

// handleRunningCluster handles a cluster that is already running on the initial peers. If this node is new to that
// cluster, it asks to join.
func (f *Bootstrapper) handleRunningCluster(ctx context.Context, running []answer) (bool, error) {
	id, addrs := running[0].clusterID(), []string{}
	for _, a := range running {
		if a.clusterID() != id {
			f.wait(fmt.Sprintf("the peers are in different clusters: %s belongs to cluster %s, and %s to cluster %s", running[0].addr, id, a.addr, a.clusterID()))
			return false, nil
		}
		addrs = append(addrs, a.addr)
	}
	s := f.cfg.Store.State()
	p := s.Promise
	if p != nil && !slices.Equal(p.StartLine, f.cfg.InitialPeers) {
		p = nil // ignore the node's promise, because it was made with a different list of initial peers
	}
	switch {
	case s.Refuses(id) || p != nil && p.ClusterID != id:
		f.wait(fmt.Sprintf("%s belongs to cluster %s, but node %s has since agreed to bootstrap another cluster; to join the running cluster, start this node with an empty data directory",
			running[0].addr, id.Short(), f.cfg.Self.ID))
		return false, nil
	case p != nil && p.Coordinator.ID == f.cfg.Self.ID:
		return false, &halt.Error{
			Reason: halt.Damaged, Where: "raft state",
			Err:  fmt.Errorf("%s belongs to cluster %s, which this node (%s) bootstrapped, but this node has no Raft state", running[0].addr, id.Short(), f.cfg.Self.ID),
			Hint: "move the data directory aside and start with an empty one, so that the node rejoins as a new member",
		}
	case p != nil && !f.joinDelayElapsed():
		f.wait(fmt.Sprintf("cluster %s is running at %s; waiting for its leader to contact this node", id.Short(), strings.Join(addrs, ", ")))
		return false, nil
	}
	return f.joinRunning(ctx, id, addrs)
}

// joinDelayElapsed reports whether the cluster that this node promised to join has run for JoinAfter
// without contacting it. The cluster may then have continued without this node.
func (f *Bootstrapper) joinDelayElapsed() bool {
	if f.runningSince.IsZero() {
		f.runningSince = time.Now()
	}
	return time.Since(f.runningSince) >= f.cfg.JoinAfter
}

func (f *Bootstrapper) joinRunning(ctx context.Context, id datadir.ClusterID, addrs []string) (bool, error) {
	problems, err := f.joiner.round(ctx, addrs, func(joined datadir.ClusterID, accept func() error) error {
		if joined != id {
			return fmt.Errorf("was added to cluster %s, expected cluster %s", joined.Short(), id.Short())
		}
		if !f.lockPromise(ctx) {
			return ctx.Err()
		}
		defer f.unlockPromise()
		return f.switchCluster(ctx, joined, accept)
	})
	f.wait(append([]string{fmt.Sprintf("cluster %s is already running at the peer addresses; this node is trying to join it", id.Short())}, problems...)...)
	return err == nil && problems == nil, err
}

// switchCluster runs accept, which switches the node to the cluster id. If the node already has
// another cluster ID, switchCluster stops Raft while accept runs, and fails if Raft has state. The
// caller must hold the promise lock.
func (f *Bootstrapper) switchCluster(ctx context.Context, id datadir.ClusterID, accept func() error) error {
	if current, _ := f.cfg.Store.State().Identity(); !current.IsZero() && current != id {
		resume, err := f.cfg.Replica.Quiesce(ctx)
		if err != nil {
			return fmt.Errorf("stop raft: %w", err)
		}
		defer resume()
		if f.cfg.Replica.HasState() {
			return errHasState
		}
	}
	return accept()
}

// lockPromise acquires the lock that serializes changes to this node's bootstrap promise. It
// returns false if ctx is done first.
func (f *Bootstrapper) lockPromise(ctx context.Context) bool {
	select {
	case f.promising <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (f *Bootstrapper) unlockPromise() { <-f.promising }

var errHasState = errors.New("already has Raft state from an earlier bootstrap")

// InitialPeers is the sorted list of canonical peer addresses of the nodes that bootstrap a cluster.
// All of those nodes must be started with the same list. An empty list disables bootstrap.
type InitialPeers []string

// NewInitialPeers returns the initial peers of a cluster of expect nodes. self is this node's
// advertised peer address, which peers may or may not include. Errors match hawser.ErrInvalid.
func NewInitialPeers(expect int, self string, peers []string) (InitialPeers, error) {
	if expect < 1 || expect > datadir.MaxInitialPeers {
		return nil, hawser.Errorf(hawser.CodeInvalid, "bootstrap-expect", "", "must be between 1 and %d, got %d", datadir.MaxInitialPeers, expect)
	}
	var line InitialPeers
	for _, addr := range append([]string{self}, peers...) {
		canonical, err := datadir.CanonicalAddress(addr)
		if err != nil {
			return nil, err
		}
		line = append(line, canonical)
	}
	slices.Sort(line)
	line = slices.Compact(line)
	if len(line) != expect {
		return nil, hawser.Errorf(hawser.CodeInvalid, "bootstrap-expect", "", "is %d, but there are %d distinct peer addresses, including this node's: %s", expect, len(line), line)
	}
	return line, nil
}

// String returns the addresses, separated by commas.
func (l InitialPeers) String() string { return strings.Join(l, ",") }

// coordinator returns the address of the node that coordinates the bootstrap.
func (l InitialPeers) coordinator() string { return l[0] }
