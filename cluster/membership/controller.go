// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// decideInterval is the interval between two decisions. changeTimeout is the timeout of one
	// membership change.
	decideInterval = time.Second
	changeTimeout  = 10 * time.Second
)

// ControllerConfig configures a [Controller]. Zero values select the defaults.
type ControllerConfig struct {
	Self     string
	Raft     Raft
	Progress Progress
	Gossip   Gossip
	// Placement is this node's own placement.
	Placement policy.Placement
	// Wanted is the number of live voters to keep (default 3).
	Wanted int
	// Stabilise is the time for which a voter must be dead, or a standby caught up, before the
	// controller acts (default [policy.DefaultStabilise]).
	Stabilise time.Duration
	// Size is the last size that an earlier process has passed to SaveSize.
	Size Size
	// SaveSize, if not nil, is called after the number of voters has changed, and again until it succeeds.
	SaveSize func(Size) error
	Logger   *slog.Logger
}

// Size is the number of voters, and the direction of its last change.
type Size struct {
	Voters int `json:"voters"`
	// HasShrunk is not set by a fall to the wanted number, which leaves no vacancy even if an operator
	// lowers that number later.
	HasShrunk bool `json:"has_shrunk"`
}

// Controller manages the membership automatically while its node leads. Once per second it asks
// package policy for a decision, and applies at most one change.
type Controller struct {
	cfg   ControllerConfig
	tasks async.Group
	last  atomic.Pointer[policy.Action]

	// Only the controller's loop uses the following fields.
	term          uint64 // term in which the node leads, or 0
	leaderSince   time.Time
	caughtUpSince map[string]time.Time
	// since records when this leader first saw each member. A member's silence never counts from
	// before that time.
	since map[string]time.Time
	// changedAt is when this leader first saw the configuration with the index changedIndex.
	changedAt    time.Time
	changedIndex uint64
	// size is the last known size. Followers update it too, so that it outlasts an election.
	size Size
	// saved is the last size that SaveSize has stored.
	saved Size
}

// NewController starts a controller.
func NewController(cfg ControllerConfig) *Controller {
	if cfg.Wanted <= 0 {
		cfg.Wanted = 3
	}
	cfg.Stabilise = orDefault(cfg.Stabilise, policy.DefaultStabilise)
	cfg.Logger = orDiscard(cfg.Logger)
	c := &Controller{cfg: cfg, size: cfg.Size, saved: cfg.Size, caughtUpSince: map[string]time.Time{}, since: map[string]time.Time{}}
	c.tasks.Go(func(ctx context.Context) { async.Every(ctx, decideInterval, func() { c.round(ctx) }) })
	return c
}

// Notes describes the pending membership change, or why there is none, as of the last decision. It
// returns nil unless the node leads.
func (c *Controller) Notes() []string {
	last := c.last.Load()
	if last == nil {
		return nil
	}
	var notes []string
	if last.Kind != policy.None {
		notes = append(notes, last.Kind.String()+" "+last.Node+": "+last.Reason)
	}
	return append(notes, last.Notes...)
}

// Close stops the controller. It cancels any change in progress and waits for it. It may be called
// more than once.
func (c *Controller) Close() { c.tasks.Close() }

func (c *Controller) round(ctx context.Context) {
	conf := c.cfg.Raft.Configuration()
	c.countVoters(conf)
	if !c.cfg.Raft.IsLeader() {
		c.term = 0
		c.last.Store(nil)
		return
	}
	if term := c.cfg.Raft.Term(); term != c.term {
		c.term, c.leaderSince = term, time.Now()
		clear(c.caughtUpSince)
		clear(c.since)
	}
	if conf.Index != c.changedIndex {
		c.changedIndex, c.changedAt = conf.Index, time.Now()
	}
	action := policy.Decide(c.input(conf))
	c.last.Store(&action)
	c.apply(ctx, action, conf.Index)
}

func (c *Controller) countVoters(conf Configuration) {
	voters := conf.voters()
	hasChanged := voters != 0 && voters != c.size.Voters // the configuration is empty while Raft is stopped
	if hasChanged {
		c.size = Size{Voters: voters, HasShrunk: voters < c.size.Voters && voters > c.cfg.Wanted}
	}
	if c.size == c.saved || c.cfg.SaveSize == nil {
		return
	}

	if err := c.cfg.SaveSize(c.size); err != nil {
		if hasChanged {
			c.cfg.Logger.Warn("failed to save the number of voters; retrying every second", "error", err)
		}
		return
	}
	c.saved = c.size
}

func (c *Controller) input(conf Configuration) policy.Input {
	in := policy.Input{
		Settled: c.cfg.Raft.CommitIndex() >= conf.Index, LeaderFor: time.Since(c.leaderSince),
		Wanted: c.cfg.Wanted, MinVoters: c.cfg.Wanted/2 + 1, Stabilise: c.cfg.Stabilise, ForgetStandby: policy.ForgetStandby,
		Fresh: min(maxContactAge, c.cfg.Stabilise/2), UnchangedFor: time.Since(c.changedAt), HasShrunk: c.size.HasShrunk,
	}
	for id := range c.since {
		if _, member := conf.Find(id); !member {
			delete(c.since, id)
			delete(c.caughtUpSince, id)
		}
	}
	for _, s := range conf.Servers {
		in.Nodes = append(in.Nodes, c.node(s, in.Fresh))
	}
	return in
}

func (c *Controller) node(s Server, freshFor time.Duration) policy.Node {
	n := policy.Node{ID: s.ID, Name: datadir.NodeName(s.ID), Voter: s.Voter, Self: s.ID == c.cfg.Self, Gossip: c.cfg.Gossip(s.ID)}
	if n.Self {
		n.Placement = c.cfg.Placement
		return n
	}
	if _, known := c.since[s.ID]; !known {
		c.since[s.ID] = time.Now()
	}
	f, responded := c.cfg.Progress.Follower(s.ID)
	n.Silent, n.Lag = time.Since(c.since[s.ID]), f.Lag
	n.Placement = f.Placement
	if responded {
		n.Silent = min(n.Silent, time.Since(f.Contact))
	}
	if !responded || n.Silent > freshFor || f.Lag > policy.MaxLag {
		delete(c.caughtUpSince, s.ID)
		return n
	}
	if _, known := c.caughtUpSince[s.ID]; !known {
		c.caughtUpSince[s.ID] = time.Now()
	}
	n.CloseFor = time.Since(c.caughtUpSince[s.ID])
	return n
}

// apply applies the change. It passes the index of the configuration that the decision was based
// on, so that the change fails if the configuration has changed since.
func (c *Controller) apply(ctx context.Context, action policy.Action, prevIndex uint64) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	var err error
	switch action.Kind {
	case policy.None:
		return
	case policy.Promote:
		err = c.cfg.Raft.Promote(ctx, action.Node, prevIndex)
	case policy.Remove:
		err = c.cfg.Raft.Remove(ctx, action.Node, prevIndex)
	case policy.Demote:
		err = c.cfg.Raft.Demote(ctx, action.Node, prevIndex)
	}
	if err != nil {
		c.cfg.Logger.Warn("membership change failed", "action", action.Kind.String(), "member", action.Node, "reason", action.Reason, "error", err)
		return
	}
	c.cfg.Logger.Info("membership changed", "action", action.Kind.String(), "member", action.Node, "reason", action.Reason)
}
