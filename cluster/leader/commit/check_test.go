// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"

	"github.com/hawserdb/hawser"
)

// checkBooks notes the decisions in the events of a command, and checks that each state contains exactly its
// saves and its committed transfers.
func (w *world) checkBooks(events []hawser.Event) {
	for i := range events {
		if e := &events[i]; e.Kind == hawser.EventTxnCommitted {
			w.noteDecision(txnIndex(e.Txn), hawser.TxnCommitted)
		} else if e.Kind == hawser.EventTxnAborted {
			w.noteDecision(txnIndex(e.Txn), hawser.TxnAborted)
		}
	}
	for agent := range w.model.agents {
		a := &w.model.agents[agent]
		if a.head() == 0 {
			continue
		}
		want := ledger{w.saves[agent]}
		for i, t := range w.transfers {
			if w.calls[i].decision == hawser.TxnCommitted && slices.Contains(t.agents, agent) {
				want = want.with(i)
			}
		}
		if got := a.state(); got != want || w.balanceOf(agent, got) < 0 {
			w.failf("agent %c has the state %v and the balance %d, want the state %v", 'a'+agent, got, w.balanceOf(agent, got), want)
		}
	}
}

// noteDecision checks that a decision is final, and that only the deadline or a justified no causes an abort.
func (w *world) noteDecision(i int, decision hawser.TxnState) {
	c := &w.calls[i]
	if c.decision != 0 && c.decision != decision {
		w.failf("transfer %d is %s after it was %s", i, decision, c.decision)
	}
	c.decision = decision
	if decision != hawser.TxnAborted || !w.now.Before(deadline) {
		return
	}
	refuses := func(agent int) bool {
		a := &w.model.agents[agent]
		return a.isFinished || w.prepare(agent, i, a.state()) == nil
	}
	if !slices.ContainsFunc(w.transfers[i].agents, refuses) {
		w.failf("transfer %d is aborted, although every participant agrees", i)
	}
}

// checkScheduler checks the invariants that hold between two updates.
func (w *world) checkScheduler() {
	s := w.leader
	var users [len(agentNames)]int
	open := 0
	for _, t := range s.txns {
		if t.isOver {
			continue
		}
		open++
		index := s.recorded
		if t.request != nil {
			index = s.unrecorded
		}
		if index[t.id] != t {
			w.failf("transaction %s is not in its index", t.id)
		}
		for i := range t.parts {
			p := &t.parts[i]
			users[agentIndex(p.line.agent.Name)]++
			w.checkPart(p)
		}
	}
	if indexed := len(s.unrecorded) + len(s.recorded); indexed != open {
		w.failf("%d transactions are indexed, and %d are open", indexed, open)
	}
	for id, l := range s.lines {
		if want := users[agentIndex(id.Name)]; l.users != want {
			w.failf("the line of %s has %d users, want %d", id, l.users, want)
		}
		w.checkLine(l)
	}
}

func (w *world) checkPart(p *part) {
	l := p.line
	isShed := slices.ContainsFunc(p.txn.parts, func(q part) bool { return q.failure == reasonOverloaded })
	needsVote := !p.txn.isDecided && !p.isStored && !isShed
	switch {
	case w.leader.lines[l.agent] != l:
		w.failf("transaction %s has a removed line of %s", p.txn.id, l.agent)
	case slices.Contains(l.parts, p) != needsVote:
		w.failf("transaction %s needs a vote of %s: %t, but its line disagrees", p.txn.id, l.agent, needsVote)
	case p.ask != nil && !slices.Contains(l.asks, p.ask):
		w.failf("transaction %s has an ask that is not in the chain of %s", p.txn.id, l.agent)
	}
}

func (w *world) checkLine(l *line) {
	for i := 1; i < len(l.parts); i++ {
		if l.parts[i-1].txn.order >= l.parts[i].txn.order {
			w.failf("the parts of %s are out of order", l.agent)
		}
	}
	for i, a := range l.asks {
		if problem := problemOfAsk(l, i); problem != "" {
			w.failf("the ask of %s for transaction %s %s", l.agent, a.part.txn.id, problem)
		}
	}
	if l.hasVoter() {
		if _, isListed := l.voter.session.lines[l]; !isListed || l.voter.session.isEnded {
			w.failf("the session that votes for %s has ended, or does not list the line", l.agent)
		}
	}
	switch {
	case l.proposed < 0 || l.proposed > len(l.asks) || len(l.asks) > maxAsks:
		w.failf("the line of %s has %d asks, and %d are proposed", l.agent, len(l.asks), l.proposed)
	case l.owner.session != nil && l.voter != l.owner:
		w.failf("the voter of %s is not its owner", l.agent)
	case l.users == 0 && len(l.asks) == 0 && l.owner.session == nil:
		w.failf("the line of %s is unused", l.agent)
	}
}

// problemOfAsk describes the invariant that ask i of a chain violates, or returns "".
func problemOfAsk(l *line, i int) string {
	a := l.asks[i]
	switch {
	case a.part.line != l || a.part.ask != a:
		return "does not belong to its part"
	case a.isProposed != (i < l.proposed):
		return "is on the wrong side of the proposed asks"
	case i > 0 && l.asks[i-1].number >= a.number:
		return "has no higher number than its predecessor"
	case !a.isOrphan && a.voter != l.voter:
		return "belongs to an earlier voter, but is no orphan"
	case a.isProposed && a.done == nil && !a.isCounted && len(a.part.txn.proposals) == 0:
		return "waits for no command"
	case a.isCounted && a.part.txn.isDecided:
		return "has missed the decision"
	case a.isProposed:
		return ""
	case a.isOrphan || a.isDoomed || a.part.txn.isDecided:
		return "should be void"
	case i > l.proposed && l.asks[i-1].part.txn.order >= a.part.txn.order:
		return "follows the ask for a younger transaction"
	}
	return ""
}

// checkEnd checks that a world without further work has finished every transaction, that each owner has its
// agent's newest commit, and that the scheduler is empty once the sessions have ended.
func (w *world) checkEnd() {
	for i, c := range w.calls {
		t := &w.model.txns[i]
		hasExpired := t.attempt == 0 && !w.now.Before(deadline)
		if c.outcome != nil || (!t.Done() && !hasExpired) {
			w.failf("transfer %d is not finished", i)
		}
	}
	for i := range w.processes {
		w.checkSeats(i)
		w.abandon(i)
	}
	w.update(func(s *scheduler) {
		for _, old := range w.abandoned {
			s.end(old)
		}
		s.tick()
	})
	s := w.leader
	if left := [...]int{len(s.txns), len(s.proposing), len(s.bySteps), len(s.lines), len(s.workers)}; left != [5]int{} {
		w.failf("the scheduler keeps %v transactions, proposals, steps, lines and prefixes", left)
	}
}

func (w *world) checkSeats(i int) {
	for agent := range w.agents {
		s := &w.processes[i].seats[agent]
		if len(s.votes) > 0 {
			w.failf("process %d keeps an open vote for agent %c", i, 'a'+agent)
		}
		if head := w.model.committedHead(agentID(agent)); s.fence != 0 && s.version < head {
			w.failf("the owner of agent %c has version %d, and has missed the commit of version %d", 'a'+agent, s.version, head)
		}
	}
}
