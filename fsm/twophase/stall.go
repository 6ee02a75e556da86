// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// These constants are part of [table.Level10] and must not change.
const (
	// quarantineMargin is the time before its deadline at which a transaction stops waiting for the end of
	// a quarantine.
	quarantineMargin = int64(10 * time.Second)
	// overloadShare is the ratio of a transaction's timeout to its margin at an overloaded agent.
	overloadShare = 10

	// unavailable begins the reason of each no vote that the machine casts. Released clients retry an early
	// abort only if its reason begins with "it is in the middle of a step".
	unavailable      = "it is in the middle of a step or otherwise unavailable: "
	causeDeleted     = "the agent was deleted"
	causeQuarantined = "the agent is quarantined"
	causeOverloaded  = "the agent is overloaded, and the transaction was about to time out"
)

// abortIfStalled aborts t if a deleted or quarantined participant must vote no.
func (c Txns) abortIfStalled(t *table.Txn) error {
	no, isStalled, err := c.stallOf(t)
	if err != nil || !isStalled {
		return err
	}
	_, err = c.Step(t, no)
	return err
}

// stallOf returns the no vote of a deleted or quarantined participant, if the undecided transaction t must
// stop waiting for it. If only time has to pass for that, stallOf schedules a review.
func (c Txns) stallOf(t *table.Txn) (no txn.Ballot, isStalled bool, err error) {
	var quarantined hawser.AgentID
	blocksOthers := false
	for i := range t.Participants {
		p := &t.Participants[i]
		a, err := c.Agent(p.Agent)
		if err != nil {
			return no, false, err
		}
		if p.Vote == hawser.VoteNone && t.BegunRev <= a.Stall.DeletedRev {
			return txn.Ballot{Agent: p.Agent, Reason: unavailable + causeDeleted}, true, nil
		}
		isQuarantined, err := c.isQuarantined(a)
		if err != nil {
			return no, false, err
		}
		if !isQuarantined {
			blocksOthers = blocksOthers || (a.Turn == t.BegunRev && a.Queued > 1 && !t.VotesInMemory(i))
		} else if p.Vote == hawser.VoteNone {
			quarantined = p.Agent
		}
	}
	if quarantined == (hawser.AgentID{}) {
		return no, false, nil
	}
	if giveUpAt := t.Deadline - quarantineMargin; c.State.Time < giveUpAt && !blocksOthers {
		c.scheduleReview(t, giveUpAt)
		return no, false, nil
	}
	return txn.Ballot{Agent: quarantined, Reason: unavailable + causeQuarantined}, true, nil
}

// isQuarantined reports whether a quarantine keeps an agent from voting. It confirms the agent's flag,
// because the review that clears the flag may still be pending.
func (c Txns) isQuarantined(a *table.Agent) (bool, error) {
	if !a.Stall.IsQuarantined {
		return false, nil
	}
	return queue.Index{Tx: c.Tx}.IsServedInQuarantine(a.ID)
}

// noteLeaving updates the stall of an agent whose queue the decided transaction t is leaving. The agent
// becomes overloaded if t has timed out without its stored vote.
func (c Txns) noteLeaving(t *table.Txn, a *table.Agent) {
	if a.Queued == 0 || c.State.Level < table.Level10 {
		a.Stall = table.Stall{}
		return
	}
	i := t.Participant(a.ID)
	vote := t.Participants[i].Vote
	if vote == hawser.VoteNone && t.Decided >= t.Deadline && !t.VotesInMemory(i) {
		a.Stall.Margin = marginOf(t)
		a.Stall.OverloadedUntil = c.State.Time + a.Stall.Margin
	}
	if c.State.Time >= a.Stall.OverloadedUntil {
		a.Stall.Margin = 0
		a.Stall.OverloadedUntil = 0
	}
	hasVoter := a.Busy || vote == hawser.VoteYes // without a voter, an abort would save no work
	c.Review(table.Review{ID: a.ID, HasNewTurn: a.Turn == t.BegunRev && hasVoter})
}

func marginOf(t *table.Txn) int64 { return (t.Deadline - t.Begun) / overloadShare }

// shed aborts the first transactions of an overloaded agent while they are about to time out and others wait
// behind them. It runs only at a new turn, because a later abort would waste a vote in progress. Each abort
// prolongs the overload. If the budget ends, the next turn continues the work.
func (r *reviewer) shed(a *table.Agent) error {
	for r.State.Time < a.Stall.OverloadedUntil && a.Queued > 1 && !a.Locked {
		t, err := r.turnOf(a)
		if err != nil {
			return err
		}
		hasTime := t.Deadline-r.State.Time >= min(a.Stall.Margin, marginOf(t))
		if hasTime || !r.spend(t) {
			return nil
		}
		a.Stall.OverloadedUntil = r.State.Time + a.Stall.Margin
		if _, err := r.Step(t, txn.Ballot{Agent: a.ID, Reason: unavailable + causeOverloaded}); err != nil {
			return err
		}
	}
	return nil
}
