// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: among all other commands, votes in memory count exactly if their fences and bases hold and their agents
// have no unfinished stored vote, and a request commits at most once. Method: as in TestMachine_Model, with more
// commands of the leader.
func TestSettle_Model(t *testing.T) {
	testutil.Medium(t)
	testutil.SkipUnderRace(t)
	g := newGenerator(t, rand.New(rand.NewPCG(testutil.Seed(t), 0)))
	g.newer, g.restores = true, true
	wanted := []string{
		"COMMITTED without a record", "ABORTED without a record", "repeated from the log", "ended since its arrival",
		"decided by both forms of votes", "stored by the leader",
	}
	for _, code := range []hawser.Code{hawser.CodeBusy, hawser.CodeFenced, hawser.CodeTxnLocked, hawser.CodeConflict} {
		wanted = append(wanted, "vote in memory: "+code.String())
	}
	isRare := func(outcome string) bool { return g.model.outcomes[outcome] < 3 }
	for n := 0; n < 1000 || slices.ContainsFunc(wanted, isRare); n++ {
		if n == 10_000 {
			t.Fatalf("the test has produced only %v, want %q", g.model.outcomes, wanted)
		}
		next := g.commands
		if n%2 == 1 {
			next = g.settle
		}
		for _, c := range next() {
			g.apply(g.stamp(n), c)
		}
		if n%250 == 0 {
			fsm.CheckStore(t, g.m)
			g.model.check(g.m)
		}
	}
	fsm.CheckStore(t, g.m)
	g.model.check(g.m)
	checkArchive(t, g.m)
	t.Logf("%d commands: %v", g.index, g.model.outcomes)
}

// settle generates the commands of a leader that collects votes in memory. A request may stay in g.arrived
// after its command, so that it gets other votes later.
func (g *generator) settle() []fsm.Command {
	if id := g.name(); g.model.resource(claimOf(id)).live() == nil && g.rng.IntN(2) == 0 {
		return g.claim(id)
	}
	if commands := g.unblock(); commands != nil && g.rng.IntN(4) > 0 {
		return commands
	}
	all := slices.DeleteFunc(g.model.sortedTxns(), func(t *modelTxn) bool { return t.state != hawser.TxnPending && g.rng.IntN(8) > 0 })
	if len(all) > 0 && g.rng.IntN(3) == 0 {
		t := pick(g.rng, all[0], pick(g.rng, all...))
		if len(t.participants) > 1 && t.missingVotes() == len(t.participants) && g.rng.IntN(2) == 0 {
			return g.voteTxn(t, t.participants[0].agent, 0)
		}
		return g.addVotes(&twophase.SettleTxn{ID: t.begin.ID, Attempt: t.attempt() + g.rng.Uint64N(30)/29}, t)
	}
	for len(g.arrived) < 6 {
		g.arrived = append(g.arrived, g.arrive())
	}
	at := g.rng.IntN(len(g.arrived))
	b := g.arrived[at]
	if g.rng.IntN(4) > 0 {
		g.arrived = slices.Delete(g.arrived, at, at+1)
	}
	if g.rng.IntN(12) == 0 {
		return []fsm.Command{b}
	}
	return g.addVotes(&twophase.SettleTxn{Begin: b}, newModelTxn(b))
}

// unblock returns a command that decides a prepared transaction or acknowledges a decision, or nil. Most votes in
// memory would otherwise be refused.
func (g *generator) unblock() []fsm.Command {
	for _, t := range g.model.sortedTxns() {
		if t.state == hawser.TxnPrepared {
			return []fsm.Command{&twophase.DecideTxn{ID: t.begin.ID, Commit: true}}
		}
		for _, p := range t.participants {
			if !t.state.Decided() || p.acknowledged {
				continue
			}
			c := &twophase.AcknowledgeTxn{ID: t.begin.ID, Agent: p.agent, Committed: t.state == hawser.TxnCommitted, Fence: g.fence(p.agent)}
			c.IfUnowned = c.Fence == 0
			if !c.IfUnowned || !g.model.isBusy(p.agent) {
				return []fsm.Command{c}
			}
		}
	}
	return nil
}

// claim returns the commands that usually give an agent an owner.
func (g *generator) claim(id hawser.AgentID) (commands []fsm.Command) {
	for _, h := range g.model.resource(claimOf(id)).holders {
		commands = append(commands, &claim.Release{Resource: claimOf(id), Lease: h.lease})
	}
	lease := g.lease()
	return append(commands,
		&claim.OpenLease{Lease: lease, Instance: fmt.Sprintf("i%d", lease[0]%4), TTL: hawser.DefaultTTL, Generation: g.model.generation},
		&claim.Acquire{Resource: claimOf(id), Lease: lease},
	)
}

// arrive returns a request that begins in the leader's memory now.
func (g *generator) arrive() *twophase.BeginTxn {
	b := g.beginTxn(g.model.generation * g.rng.Uint64N(2))
	if g.rng.IntN(6) > 0 {
		b.ID.ID = fmt.Sprint("s", g.rng.IntN(500))
		b.Manual = g.rng.IntN(10) == 0
	}
	b.Arrival = twophase.Arrival{Attempt: uint64(g.model.time/1e3) + g.rng.Uint64N(3), InMemory: 1<<len(b.Participants) - 1}
	for _, task := range b.Participants {
		b.Arrival.Seen = append(b.Arrival.Seen, g.model.agent(task.Agent).head())
	}
	return b
}

// addVotes completes a command, usually with all the votes that t lacks. It returns the commands that upload
// the states, followed by s.
func (g *generator) addVotes(s *twophase.SettleTxn, t *modelTxn) (commands []fsm.Command) {
	only := -1
	if g.rng.IntN(4) == 0 {
		only = g.rng.IntN(len(t.participants))
	}
	for i, p := range t.participants {
		s.Notes = append(s.Notes, twophase.Note{Participant: uint64(i), HasAgreed: g.rng.IntN(2) == 0, Failure: "slow"})
		isMissing := p.vote == hawser.VoteNone || g.rng.IntN(10) == 0
		if !isMissing || (only >= 0 && i != only) {
			continue
		}
		v, uploads := g.memoryVote(p.agent, only < 0 || g.rng.IntN(2) == 0)
		v.Participant = uint64(i)
		s.Votes = append(s.Votes, v)
		commands = append(commands, uploads...)
	}
	if n := len(s.Votes); n > 0 && g.rng.IntN(40) == 0 {
		s.Votes = append(s.Votes, s.Votes[n-1])
	}
	g.sent = append(g.sent, s)
	return append(commands, s)
}

func (g *generator) memoryVote(id hawser.AgentID, yes bool) (v twophase.MemoryVote, uploads []fsm.Command) {
	a := g.model.agent(id)
	v = twophase.MemoryVote{Yes: yes, Fence: g.fence(id), Base: a.live}
	switch n := g.rng.IntN(30); {
	case n == 0:
		v.Base = g.rng.Uint64N(a.live + 2)
	case n == 1:
		v.BaseHash = hawser.Hash{1}
	case n < 15 && a.live != 0:
		v.BaseHash = a.numbers[a.live-1].sha
	}
	if !yes {
		v.Reason = "no wish"
	}
	if !yes || g.rng.IntN(4) == 0 {
		return v, nil
	}
	g.marks++
	commands := g.save(id, a, history.Request{Nonce: nonce(fmt.Sprint(g.rng.Uint64()))}, nil, fmt.Sprintf("«mark %06d»", g.marks))
	last := len(commands) - 1
	v.State = commands[last].(*history.Save)
	return v, commands[:last]
}
