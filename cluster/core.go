// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/cluster/catchup"
	"github.com/hawserdb/hawser/cluster/digest"
	"github.com/hawserdb/hawser/cluster/failover"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/cluster/leader/alert"
	"github.com/hawserdb/hawser/cluster/leader/gc"
	"github.com/hawserdb/hawser/cluster/leader/health"
	"github.com/hawserdb/hawser/cluster/leader/lease"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/cluster/readindex"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// core is the part of a node that takes part in a cluster. It runs from the start, so
// that raft can answer as soon as there is a promise; gossip, controller and
// janitor start once the node belongs to the cluster (belong).
type core struct {
	node     *Node
	replica  *replica
	clock    *propose.Clock
	proposer *propose.Proposer
	reads    *readindex.Indexer
	disks    *diskWatch
	tracker  *membership.Tracker
	manager  *membership.Manager
	taker    *membership.Taker
	roster   *roster
	source   *catchup.Source
	catchUp  *catchup.CatchUp
	fetchers fetchers

	// storageFull is the answer of disks at the last look: every save asks, and
	// the answers that it rests on come once a second.
	storageFull atomic.Bool
	// pool is nil until the node belongs to a cluster.
	pool atomic.Pointer[gossip.Pool]
	// addresses holds the client addresses of other nodes by ServerID.
	addresses sync.Map

	// Made by belong, before the node's settled channel is closed.
	controller *membership.Controller
	detector   *failover.Detector
	jobs       *leader.Runner
	janitor    *gc.Janitor
	compactor  *gc.Compactor
	// backups is nil if the node has no place for archives.
	backups *backup.Schedule

	// leases, health and hub follow what is applied from the start.
	leases *lease.Manager
	health *health.Manager
	hub    *watch.Hub
	// signals finds what needs a person, and webhook posts it, while the node leads.
	signals alert.Finder
	webhook alert.Sender

	// scrubber works from belong on, and notes what is applied from the start.
	scrubber *scrub.Scrubber
	// digests compares what is applied from the start, and asks from belong on.
	digests *digest.Checker
	// gate limits how many versions are rebuilt here at a time.
	gate *scrub.Gate
}

// newCore builds the core of n and starts raft.
func newCore(n *Node) (*core, error) {
	c := &core{node: n, gate: scrub.NewGate(), disks: newDiskWatch(n.cfg.MinFreeDisk)}
	if err := n.dir.FS().RemoveAll(c.copies()); err != nil {
		return nil, &halt.Error{Reason: halt.Directory, Where: c.copies(), Err: err}
	}
	hub, err := watch.New(watch.Config{View: func() (watch.View, error) { return n.machine.View() }})
	if err != nil {
		return nil, err
	}
	c.hub = hub
	c.replica = &replica{open: c.openRaft, failed: n.halt}
	c.scrubber = c.newScrubber()
	if c.digests, err = c.newChecker(); err != nil {
		return nil, err
	}
	if c.roster, err = openRoster(c); err != nil {
		return nil, err
	}
	if err := c.openCatchUp(); err != nil {
		return nil, errors.Join(err, c.roster.close())
	}
	c.clock = propose.NewClock(propose.ClockConfig{Self: n.id, Voters: c.replica.voters, Wall: n.cfg.Tuning.Wall.Now})
	proposer, err := propose.New(propose.Config{
		Sample: func(ctx context.Context, term uint64) error { return c.reads.Sample(ctx, term) },
		Raft:   c.replica, Node: n.id, Machine: n.machine, Clock: c.clock, Logger: n.part("propose"),
		ClusterID:   func() [16]byte { id, _ := n.dir.Node().State().Identity(); return id },
		Generation:  func() uint64 { _, g := n.dir.Node().State().Identity(); return g },
		StorageFull: c.storageFull.Load, Held: c.digests.Held, Note: audit.Of, OnEntry: n.writes.proposed, OnCommand: n.traceCommand,
		Why: c.electionReason,
	})
	if err != nil {
		return nil, errors.Join(err, c.source.Close(), c.roster.close())
	}
	c.proposer, c.replica.proposer = proposer, proposer
	reads, err := readindex.New(readindex.Config{
		Self: n.id, Term: c.replica.Term, ReadyTerm: c.proposer.ReadyTerm, CommitIndex: c.replica.CommitIndex,
		Voters: c.replica.voters, Ask: c.askVoter, ReadIndexAtLeader: c.readIndexAtLeader, Machine: n.machine,
		OnAnswer: func(voter string, a readindex.Answer) { c.clock.Observe(voter, a.Wall) },
	})
	if err != nil {
		c.proposer.Close()
		return nil, errors.Join(err, c.source.Close(), c.roster.close())
	}
	c.reads = reads
	c.health = health.New(health.Config{Self: n.id, View: func() (health.View, error) { return c.claims() }})
	c.leases = c.newLeases()
	c.tracker = membership.NewTracker(membership.TrackerConfig{
		Self: n.id, Raft: c.replica, Logger: n.part("membership"), Ask: c.askTerm,
	})
	c.manager = membership.NewManager(n.id, c.replica, c.tracker, c.liveness)
	c.taker = membership.NewTaker(membership.TakerConfig{
		Self: n.id, Raft: c.replica, Store: n.dir.Node(), Book: n.book, Progress: c.tracker, Gossip: c.liveness,
		Generation: func() uint64 { return uint64(n.machine.Info().Generation) },
		Level:      func() uint32 { return n.machine.Info().Level }, Logger: n.part("membership"),
	})
	if err := c.replica.start(); err != nil {
		return nil, errors.Join(err, c.close(context.Background(), false))
	}
	c.roster.start()
	return c, nil
}

// belong starts what only a member runs, and opens the node for clients.
func (n *Node) belong(ctx context.Context) error {
	c := n.core.Load()
	if err := c.openGossip(ctx); err != nil {
		return err
	}
	n.requireAccess()
	c.startMember() //nolint:contextcheck // what it starts lives until close
	close(n.settled)
	return nil
}

func (c *core) startMember() {
	n := c.node
	c.controller = membership.NewController(membership.ControllerConfig{
		Self: n.id, Raft: c.replica, Progress: c.tracker, Gossip: c.liveness,
		Wanted: n.cfg.Voters, Stabilise: n.cfg.Tuning.Stabilise, Logger: n.part("membership"),
	})
	c.detector = c.newDetector()
	c.startJobs()
	c.compactor = gc.StartCompactor(n.machine, n.part("janitor"))
	c.startBackup()
	c.scrubber.Start()
	c.digests.Start()
	n.service.Start(&service.Backend{
		Self: n.id, Machine: n.machine, Gate: c.gate, Proposer: c.proposer, Reads: c.reads, Members: c.manager,
		Leader: c.leader, Term: c.replica.Term, Conn: n.port.Conn, Describe: c.describe,
		Compact: c.compact, Trend: n.trend.Points, Leases: c.leases, Health: c.health, Hub: c.hub, Now: c.now,
		LastCopy: c.lastCopy, Access: n.guard, CheckUpgraded: func() error { return c.upgrade().checkUpgraded() },
	})
	c.catchUp.Start()
}

// applied tells what the machine has applied.
func (c *core) applied(applied []fsm.Applied) {
	// What a caller may rely on in its next call comes before its answer, and all else afterwards.
	c.node.guard.OnApplied(applied)
	c.leases.OnApplied(applied)
	c.health.OnApplied(applied)
	c.proposer.OnApplied(applied)
	c.hub.OnApplied(applied)
	c.scrubber.OnApplied(applied)
	c.digests.OnApplied(applied)
	if c.leads() {
		c.node.busiest.onApplied(applied)
		c.signals.OnApplied(applied)
	}
}

// swapped tells that the machine's state was replaced.
func (c *core) swapped() {
	if err := c.node.guard.Reload(); err != nil {
		c.node.log.Error("the rules of access cannot be read, and stay as they were", "error", err)
	}
	c.node.encryption.again()
	if err := c.digests.OnSwapped(); err != nil {
		c.node.log.Warn("the replica digest of the new state is not known yet", "error", err)
	}
	if err := c.hub.Reset(); err != nil {
		c.node.log.Warn("watchers look again only after the next change", "error", err)
	}
}

// leads reports whether this node leads and serves.
func (c *core) leads() bool { return c.proposer.ReadyTerm() != 0 }

// now is the cluster's clock as this node knows it: it runs here while the node
// leads.
func (c *core) now() time.Time {
	if c.leads() {
		return time.Unix(0, c.clock.Stamp())
	}
	return c.node.machine.Info().Time
}

// leader returns the leader and its client address as far as known.
func (c *core) leader() wire.Leader {
	id := c.replica.Leader()
	if id == c.node.id {
		return wire.Leader{ID: id, Address: c.node.clientAddr}
	}
	return wire.Leader{ID: id, Address: c.clientAddress(id)}
}

// close stops everything, outermost first. The servers are closed already. A
// node that stops on purpose says good-bye to the others.
func (c *core) close(ctx context.Context, goodbye bool) error {
	c.backups.Close()
	if c.detector != nil {
		c.detector.Close()
	}
	if c.jobs != nil {
		c.jobs.Close()
		c.compactor.Close()
	}
	c.scrubber.Close()
	c.digests.Close()
	if c.controller != nil {
		c.controller.Close()
	}
	c.catchUp.Close()
	c.tracker.Close()
	c.hub.Close()
	c.reads.Close()
	c.proposer.Close()
	err := errors.Join(c.roster.close(), c.replica.end(ctx), c.source.Close())
	if pool := c.pool.Load(); pool != nil {
		if goodbye {
			_ = pool.Leave(ctx)
		}
		_ = pool.Close()
	}
	return err
}
