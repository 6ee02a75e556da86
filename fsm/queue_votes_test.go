// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/testutil"
)

func newVoteTester(t *testing.T) *queueTester {
	t.Helper()
	q := newQueueTester(t, table.Level9)
	q.do(&queue.Serve{Prefix: agentID("chat"), Votes: true})
	return q
}

func (q *queueTester) beginning(names ...string) *twophase.BeginTxn {
	q.serial++
	b := &twophase.BeginTxn{ID: hawser.TxnID{Namespace: hawser.DefaultNamespace, ID: fmt.Sprint("t", q.serial)}, Deadline: q.stamp + int64(10*time.Second)}
	for _, name := range names {
		b.Participants = append(b.Participants, twophase.TxnTask{Agent: agentID(name)})
	}
	return b
}

// voting returns a quiet yes vote for a state with labels.
func (q *queueTester) voting(id hawser.TxnID, name string, labels ...string) *twophase.VoteTxn {
	a, _ := q.agent(name)
	state := q.saving(name, labels...)
	state.Fence, state.Expect = 0, &a.Live
	return &twophase.VoteTxn{ID: id, Agent: a.ID, Yes: true, Quiet: true, Fence: q.fence(name), State: state}
}

// voteOnDemand claims an agent for its vote, votes yes, and releases the agent.
func (q *queueTester) voteOnDemand(id hawser.TxnID, name string, labels ...string) {
	q.t.Helper()
	q.stamp += int64(time.Second)
	due := q.wantClaims(q.claiming("chat", 1, hawser.TopicVotes), name).Due[0]
	q.do(q.voting(id, name, labels...))
	q.do(&claim.EndLease{Lease: due.Lease})
}

// Claim: a locked agent gets no step, and its step keeps its place in the queue across the commit.
func TestVotes_PauseTheStep(t *testing.T) {
	q := newVoteTester(t)
	q.do(q.saving("other"))
	q.do(q.saving("chat/b", "hawser.wake=0"))
	id := q.do(q.beginning("chat/b", "other")).Txn.ID
	q.voteOnDemand(id, "chat/b", "hawser.wake=0")
	q.wantClaims(q.claiming("chat", 1, "", hawser.TopicVotes))
	named := q.claiming("chat", 1, "")
	named.Agent = "chat/b"
	q.wantClaims(named)
	q.do(q.saving("chat/a", "hawser.wake=0"))
	q.do(q.voting(id, "other"))
	q.wantClaims(q.claiming("chat", 2, ""), "chat/b", "chat/a")
}

// Claim: a commit keeps a step's backoff, but only under a prefix whose workers vote.
func TestVotes_KeepTheBackoff(t *testing.T) {
	for _, votes := range []bool{true, false} {
		q := newQueueTester(t, table.Level9)
		q.do(&queue.Serve{Prefix: agentID("chat"), Votes: votes})
		q.do(q.saving("chat/a", "hawser.wake=0"))
		due := q.wantClaims(q.claiming("chat", 1, ""), "chat/a").Due[0]
		q.do(&queue.Postpone{Agent: due.Agent, Fence: due.Token, Delay: time.Minute})
		q.do(q.voting(q.do(q.beginning("chat/a")).Txn.ID, "chat/a", "hawser.wake=0"))
		q.do(&claim.EndLease{Lease: due.Lease})
		if !votes {
			q.wantClaims(q.claiming("chat", 1, ""), "chat/a")
			continue
		}
		q.voteOnDemand(q.do(q.beginning("chat/a")).Txn.ID, "chat/a", "hawser.wake=0")
		q.wantClaims(q.claiming("chat", 1, ""))
		q.stamp += int64(time.Minute)
		if got := q.wantClaims(q.claiming("chat", 1, ""), "chat/a").Due[0].Failures; got != 1 {
			t.Errorf("got %d failures, want 1", got)
		}
	}
}

// Claim: a vote claim neither waits for a limit nor uses it, and its failure causes no step.
func TestVotes_IgnoreLimits(t *testing.T) {
	q := newVoteTester(t)
	limit := []string{"hawser.limit=one", "hawser.concurrency=1", "hawser.rate=1/60000"}
	q.do(q.saving("chat/a", limit...))
	q.do(q.saving("chat/b", append(limit, "hawser.wake=0")...))
	q.do(q.beginning("chat/a"))
	vote := q.wantClaims(q.claiming("chat", 1, hawser.TopicVotes), "chat/a").Due[0]
	q.wantClaims(q.claiming("chat", 1, ""), "chat/b")
	q.do(&queue.Postpone{Agent: vote.Agent, Fence: vote.Token, Delay: time.Hour})
	q.do(&claim.EndLease{Lease: vote.Lease, Term: 1})
	if a, _ := q.agent("chat/a"); a.Indexed {
		t.Error("the failed vote claim has scheduled a step")
	}
	q.wantClaims(q.claiming("chat", 1, hawser.TopicVotes))
	q.stamp += int64(time.Second)
	q.wantClaims(q.claiming("chat", 1, hawser.TopicVotes), "chat/a")
}

// Claim: after any commands, and after a restore, an agent is listed for votes exactly while its prefix is
// served for votes, it has no owner, and it must vote or acknowledge. No agent is listed for a step while
// it is locked or waits for an inbox, and the waits form no cycle.
func TestVotes_MatchRecomputation(t *testing.T) {
	testutil.SkipUnderRace(t)
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 2))
	g := &voteGenerator{queueTester: newVoteTester(t), rng: rng, votes: true}
	for i := range 2000 {
		if i == 400 {
			g.do(&fsm.RaiseLevel{Level: table.Level11})
		}
		if i == 1000 {
			g.checkBatching()
			g.importer, g.votes = restore(t, g.m), false
		}
		g.stamp += rng.Int64N(2e7)
		c := g.command(pick(rng, voteAgents...))
		g.try(c)
		g.backfill()
		g.see(func(v *fsm.View) error { return cmp.Or(checkInboxWaits(v.Tx(), voteAgents), g.check(v.Tx(), c)) })
	}
	if g.listed < 100 {
		t.Errorf("agents were listed only %d times", g.listed)
	}
	fsm.CheckStore(t, g.m)
}

var voteAgents = []string{"chat/a", "chat/b", "chat/c", "chat/d", "other"}

// voteGenerator makes random commands for transactions and queues.
type voteGenerator struct {
	queueGenerator

	// votes is set while the prefix is served for votes.
	votes  bool
	listed int
}

func (g *voteGenerator) command(name string) fsm.Command {
	a, owner := g.agent(name)
	labels := g.labels(name)
	if g.rng.IntN(8) == 0 {
		labels = append(labels, "hawser.queue=chat", "hawser.topic="+hawser.TopicVotes)
	}
	switch n := g.rng.IntN(100); {
	case n < 10 || a.Live == 0:
		s := g.saving(name, labels...)
		s.Force = s.Fence == 0
		return s
	case n < 13:
		return g.sending(name)
	case n < 14:
		return &history.Delete{Agent: a.ID, Request: g.request(name), Fence: g.fence(name)}
	case n < 15:
		g.votes = false
		return &queue.Unserve{Prefix: agentID("chat")}
	case n < 23:
		g.votes = g.votes || n > 16
		return &queue.Serve{Prefix: agentID("chat"), Votes: n > 16}
	case n < 37:
		return g.claiming("chat", 2, pick(g.rng, []string{""}, []string{hawser.TopicVotes}, []string{"", hawser.TopicVotes})...)
	case n < 40:
		lease := g.newLease()
		g.do(&claim.OpenLease{Lease: lease, Instance: "other", TTL: time.Minute})
		return &claim.Acquire{Resource: claim.Of(a.ID), Lease: lease}
	case n < 45:
		return &queue.Postpone{Agent: a.ID, Fence: g.fence(name), Delay: time.Duration(g.rng.Int64N(2e8))}
	case n < 52 && g.m.Info().Level >= table.Level11:
		return &queue.AwaitInbox{Agent: a.ID, Fence: g.fence(name), Recipient: pick(g.rng, voteAgents...), Need: oneMessage, Delay: 1e8}
	case n < 54 && g.m.Info().Level >= table.Level11:
		return &queue.WakeSenders{Agents: []hawser.AgentID{a.ID}}
	case n < 76 && owner != nil:
		return &claim.EndLease{Lease: owner.Lease, Term: pick[uint64](g.rng, 0, 0, 1)}
	}
	return g.txnCommand(name, labels)
}

func (g *voteGenerator) txnCommand(name string, labels []string) fsm.Command {
	var work twophase.Work
	g.see(func(v *fsm.View) (err error) {
		work, err = v.Txns().Work(agentID(name))
		return err
	})
	switch n := g.rng.IntN(10); {
	case n < 5 && len(work.Open) > 0:
		open := work.Open[0]
		return &twophase.AcknowledgeTxn{ID: open.ID, Agent: agentID(name), Committed: open.State == hawser.TxnCommitted, Fence: g.fence(name)}
	case work.Turn == nil:
		return g.beginning(name, pick(g.rng, voteAgents...))
	case n == 9:
		return &twophase.DecideTxn{ID: work.Turn.ID, Reason: "canceled"}
	}
	vote := g.voting(work.Turn.ID, name, labels...)
	vote.Quiet = g.rng.IntN(2) == 0
	return vote
}

// check claims all listed agents in a scratch copy of the state, and compares them with the rule.
func (g *voteGenerator) check(tx *table.Tx, after fsm.Command) error {
	var want, locked, got []string
	for _, name := range voteAgents {
		a, _ := g.agent(name)
		if !g.votes || a.Live == 0 || a.Busy || !strings.HasPrefix(name, "chat/") {
			continue
		}
		head, err := tx.Record(a.ID, a.Live)
		if err != nil {
			return err
		}
		switch {
		case head.Labels[hawser.LabelQueue] == "chat" && head.Labels[hawser.LabelTopic] != "":
		case a.Open > 0, a.Queued > 0 && !a.Locked:
			want = append(want, name)
		case a.Locked:
			locked = append(locked, name)
		}
	}
	tx.State.Time += int64(time.Hour)
	c := g.claiming("chat", len(voteAgents), hawser.TopicVotes, "")
	c.Topics[0].Priority = 1
	res, err := c.Apply(tx)
	for _, due := range res.Due {
		if slices.Contains(locked, due.Agent.Name) {
			return fmt.Errorf("after %T %+v, the locked agent %s is granted", after, after, due.Agent.Name)
		}
		if due.Reason == hawser.DueVote {
			got = append(got, due.Agent.Name)
		} else if g.awaited(due.Agent.Name) != "" {
			return fmt.Errorf("after %T %+v, %s is granted although it waits for an inbox", after, after, due.Agent.Name)
		}
	}
	slices.Sort(got)
	if err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("after %T %+v, %v are listed for votes, want %v", after, after, got, want)
	}
	g.listed += len(got)
	return err
}
