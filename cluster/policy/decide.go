// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/telemetry/duration"
)

// Liveness is the state of a node according to gossip.
type Liveness uint8

// The values of [Liveness]. Unknown means that gossip does not list the node: gossip forgets dead
// nodes after a while, and a restarted leader has never heard of nodes that died before the
// restart.
const (
	Unknown Liveness = iota
	Alive
	Suspect
	Dead
	Left
)

// String returns the name of the liveness state.
func (l Liveness) String() string {
	switch l {
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	case Dead:
		return "dead"
	case Left:
		return "left"
	case Unknown:
		return "unknown"
	}
	return "unknown"
}

// Node is one member of the configuration, as the leader sees it.
type Node struct {
	// ID is the Raft ServerID. Name is the part of the ID that stays the same after the data
	// directory is wiped.
	ID, Name string
	Voter    bool
	// Self marks the leader. The leader's contact, lag and gossip fields are ignored.
	Self bool
	// Silent is the time since the leader's last Raft contact with the node. Without any contact,
	// it counts from the start of the leadership or from the node's joining, whichever is later.
	Silent time.Duration
	// CloseFor is the time for which the node has been continuously caught up, or 0 if it is not
	// caught up.
	CloseFor time.Duration
	// Lag is the number of entries by which the node was behind at its last report.
	Lag    uint64
	Gossip Liveness
	Placement
}

// Input is the input to [Decide].
type Input struct {
	Nodes []Node
	// Settled is set if the latest Raft configuration is committed.
	Settled bool
	// UnchangedFor is the time for which this leader has had the latest configuration.
	UnchangedFor time.Duration
	// HasShrunk is set if the number of voters fell at its last change, and stayed above Wanted. It is
	// false if the node has no record of a change.
	HasShrunk bool
	// LeaderFor is the time for which the node has led continuously.
	LeaderFor time.Duration
	// Wanted is the target number of live voters, at least 1. If the cluster has more voters, it
	// keeps them.
	Wanted int
	// MinVoters is the lower bound on the number of voters after a removal.
	MinVoters int
	// Stabilise is the time for which a state must last before the leader acts on it.
	Stabilise time.Duration
	// Fresh is the max age at which Raft contact counts as recent. It is well below Stabilise.
	Fresh time.Duration
	// ForgetStandby is the time for which a standby must be dead before it is removed. It applies
	// neither in a cluster with zones, nor to a standby that is known never to vote.
	ForgetStandby time.Duration
}

// Kind is the type of an [Action].
type Kind uint8

// These constants are the kinds of membership action.
const (
	// None means no change for now.
	None Kind = iota
	// Promote turns the standby Action.Node into a voter.
	Promote
	// Remove removes Action.Node from the configuration.
	Remove
	// Demote turns the voter Action.Node into a standby.
	Demote
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case Promote:
		return "promote"
	case Remove:
		return "remove"
	case Demote:
		return "demote"
	case None:
		return "none"
	}
	return "none"
}

// Action is the result of [Decide].
type Action struct {
	Kind Kind
	// Node is the ServerID of the affected node. It is empty for None.
	Node string
	// Reason explains the action in one sentence.
	Reason string
	// Notes list the observed problems and why no action is taken on them, in a stable order.
	Notes []string
}

// The leader's membership controller uses these values to fill in an [Input].
const (
	// DefaultStabilise is the time for which a voter must be dead, and a standby must be caught up,
	// before the standby replaces the voter.
	DefaultStabilise = 30 * time.Second
	// MaxLag is the max number of entries by which a caught-up standby may lag.
	MaxLag = 256
	// ForgetStandby is the time for which a standby must be dead to be removed.
	ForgetStandby = time.Hour
)

// Decide returns the next membership change, if any. It does not modify in.
func Decide(in Input) Action {
	c := classify(in)
	switch {
	case !in.Settled:
		c.note("a change of the configuration is under way")
		return c.none()
	case in.LeaderFor < in.Stabilise:
		c.note("the leader is new: members are judged after %s", duration.Format(in.Stabilise))
		return c.none()
	}
	for _, rule := range []func(*clusterState) (Action, bool){retireVoter, trim, promote, spread, removeStandby} {
		if action, ok := rule(c); ok {
			action.Notes = c.notes
			return action
		}
	}
	return c.none()
}

// clusterState is an Input with its nodes grouped by role and liveness.
type clusterState struct {
	Input
	voters, standbys int
	reachable        int    // voters with recent Raft contact, including the leader
	live             int    // voters that are not dead
	deadVoters       []Node // longest silence first
	deadStandbys     []Node // longest silence first
	ready            []Node // promotable standbys, emptiest zone first, and then least lag first
	notes            []string
	// zones counts the live voters by zone. It is nil if the rules for zones do not apply.
	zones map[string]int
	// isRefilling is set if Wanted includes a voter that an operator has removed.
	isRefilling bool
}

func classify(in Input) *clusterState {
	c := &clusterState{Input: in}
	for _, n := range in.Nodes {
		switch {
		case n.Voter:
			c.voters++
			c.addVoter(n)
		default:
			c.standbys++
			c.addStandby(n)
		}
	}
	c.Wanted = max(c.Wanted, floorOdd(c.voters))
	bySilence := func(a, b Node) int { return cmp.Or(cmp.Compare(b.Silent, a.Silent), cmp.Compare(a.ID, b.ID)) }
	slices.SortFunc(c.deadVoters, bySilence)
	slices.SortFunc(c.deadStandbys, bySilence)
	c.zones = c.countZones()
	c.keepSize()
	slices.SortFunc(c.ready, func(a, b Node) int {
		return cmp.Or(cmp.Compare(c.zones[a.Zone], c.zones[b.Zone]), cmp.Compare(a.Lag, b.Lag), cmp.Compare(a.ID, b.ID))
	})
	return c
}

func (c *clusterState) addVoter(n Node) {
	if n.Self || n.Silent <= c.Fresh {
		c.reachable++
	}
	if c.dead(n) {
		c.deadVoters = append(c.deadVoters, n)
		return
	}
	c.live++
	c.noteDisagreement(n, "voter")
}

func (c *clusterState) addStandby(n Node) {
	switch {
	case c.dead(n):
		c.deadStandbys = append(c.deadStandbys, n)
	case n.Silent > c.Fresh || n.Gossip == Dead || n.Gossip == Left:
		c.noteDisagreement(n, "standby")
	case n.NeverVote:
	case n.CloseFor < c.Stabilise || n.CloseFor == 0:
		c.note("standby %s does not follow closely enough yet: %d entries behind, close for %s of %s", n.ID, n.Lag, duration.Format(n.CloseFor), duration.Format(c.Stabilise))
	default:
		c.ready = append(c.ready, n)
	}
}

// dead reports whether n counts as dead. A voter without Raft contact cannot vote, even if it gossips.
// For a standby, gossip must agree.
func (c *clusterState) dead(n Node) bool {
	return !n.Self && n.Silent > c.Stabilise && (n.Voter || !n.gossips())
}

func (n Node) gossips() bool { return n.Gossip == Alive || n.Gossip == Suspect }

func (c *clusterState) noteDisagreement(n Node, role string) {
	switch {
	case n.Self:
	case n.Silent > c.Stabilise:
		c.note("%s %s has had no raft contact for %s, but gossip says it is %s: it is not taken for dead", role, n.ID, duration.Format(n.Silent), n.Gossip)
	case n.Silent > c.Fresh:
		c.note("%s %s has had no raft contact for %s (gossip: %s); it is taken for dead after %s", role, n.ID, duration.Format(n.Silent), n.Gossip, duration.Format(c.Stabilise))
	case n.Gossip == Dead || n.Gossip == Left:
		c.note("gossip says that %s %s is %s, but raft had contact %s ago: nothing is done on gossip alone", role, n.ID, n.Gossip, duration.Format(n.Silent))
	}
}

func (c *clusterState) note(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

func (c *clusterState) none() Action { return Action{Notes: c.notes} }

// quorum is the majority of n voters.
func quorum(n int) int { return n/2 + 1 }

// floorOdd returns the largest odd number that is at most n. It is the number of voters that a
// cluster with n voters keeps, even if Wanted is lower: an operator added those voters to tolerate
// more failures. The number of voters is even only while a voter is being replaced.
func floorOdd(n int) int { return n - 1 + n%2 }

// retireVoter demotes one dead voter if the cluster has more voters than wanted, which happens
// after a replacement was promoted. The dead node stays a standby, in case its machine is only slow
// to start. If the node has rejoined under another ID, retireVoter removes the old ID instead.
func retireVoter(c *clusterState) (Action, bool) {
	if len(c.deadVoters) == 0 || c.voters <= max(c.Wanted, c.MinVoters, 1) {
		return Action{}, false
	}
	dead := c.deadVoters[0]
	if c.reachable < quorum(c.voters-1) {
		c.note("dead voter %s stays: only %d of the other %d voters can be reached", dead.ID, c.reachable, c.voters-1)
		return Action{}, false
	}
	action := Action{Kind: Demote, Node: dead.ID, Reason: fmt.Sprintf(
		"voter %s has been dead for %s, and %d voters remain without it", dead.ID, duration.Format(dead.Silent), c.voters-1)}
	if next, ok := c.successor(dead); ok && !dead.gossips() {
		action.Kind = Remove
		action.Reason += "; it returned as " + next.ID
	}
	return action, true
}

// successor returns the member that rejoined under a dead node's name.
func (c *clusterState) successor(dead Node) (Node, bool) {
	i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == dead.Name && n.ID != dead.ID && !c.dead(n) })
	if i < 0 {
		return Node{}, false
	}
	return c.Nodes[i], true
}

// promote promotes one standby if there are too few live voters.
func promote(c *clusterState) (Action, bool) {
	if c.live >= c.Wanted {
		if len(c.deadVoters) == 0 && c.voters%2 == 0 && !c.canTrim() {
			c.note("%d voters tolerate no more failures than %d: remove one, or add one and promote it", c.voters, c.voters-1)
		}
		return Action{}, false
	}
	missing := fmt.Sprintf("%d of %d wanted voters live", c.live, c.Wanted)
	switch {
	case len(c.ready) == 0:
		c.note("%s, and no standby is ready to be promoted", missing)
		return Action{}, false
	case c.isRefilling && c.UnchangedFor < c.Stabilise:
		c.note("%s: a standby is promoted in %s, unless another voter is removed", missing, duration.Format(c.Stabilise-c.UnchangedFor))
		return Action{}, false
	case c.reachable+1 < quorum(c.voters+1):
		c.note("%s, but only %d of %d voters can be reached: one more voter would stop the cluster", missing, c.reachable, c.voters)
		return Action{}, false
	case len(c.deadVoters) == 0 && c.voters%2 == 1 && len(c.ready) == 1:
		c.note("%s; standby %s waits for a second one, because %d voters tolerate no more failures than %d", missing, c.ready[0].ID, c.voters+1, c.voters)
		return Action{}, false
	}
	chosen, why := c.choose()
	return Action{Kind: Promote, Node: chosen.ID, Reason: missing + why}, true
}

// choose selects the standby to promote. It prefers one that rejoined under a dead voter's name,
// and otherwise takes the first of c.ready.
func (c *clusterState) choose() (Node, string) {
	for _, dead := range c.deadVoters {
		for _, n := range c.ready {
			if n.Name == dead.Name {
				return n, fmt.Sprintf("; %s returned as %s", dead.ID, n.ID)
			}
		}
	}
	if len(c.deadVoters) > 0 {
		return c.ready[0], fmt.Sprintf("; %s has been dead for %s", c.deadVoters[0].ID, duration.Format(c.deadVoters[0].Silent))
	}
	return c.ready[0], ""
}

// removeStandby removes a dead standby that has rejoined under another ID, or that has been dead for
// longer than ForgetStandby. With zones, or if the standby never votes, the second rule applies only at the
// limit of members.
func removeStandby(c *clusterState) (Action, bool) {
	for _, dead := range c.deadStandbys {
		if next, ok := c.successor(dead); ok {
			return Action{Kind: Remove, Node: dead.ID, Reason: fmt.Sprintf("standby %s returned as %s", dead.ID, next.ID)}, true
		}
	}
	hasZones := c.votersHaveZones()
	for _, dead := range c.deadStandbys {
		state := fmt.Sprintf("standby %s has been dead for %s", dead.ID, duration.Format(dead.Silent))
		isKept := hasZones || dead.NeverVote
		isOverdue := dead.Silent > c.ForgetStandby
		isFull := len(c.Nodes) >= datadir.MaxMembers
		switch {
		case isOverdue && !isKept:
			return Action{Kind: Remove, Node: dead.ID, Reason: state}, true
		case isOverdue && isFull:
			return Action{Kind: Remove, Node: dead.ID, Reason: fmt.Sprintf("%s, and the cluster has reached its limit of %d members", state, datadir.MaxMembers)}, true
		case isKept:
			c.note("%s; it stays a member until it returns, or until you run %s", state, hawser.Suggest("hawser cluster remove", []string{dead.ID}).InText())
		default:
			c.note("%s; it is removed after %s", state, duration.Format(c.ForgetStandby))
		}
	}
	for _, dead := range c.deadVoters {
		c.note("voter %s has been dead for %s", dead.ID, duration.Format(dead.Silent))
	}
	return Action{}, false
}
