// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"
	"time"
)

// An agent is late if its line has made no progress for four times the usual answer time, within these limits.
const (
	minTimeout = 100 * time.Millisecond
	maxTimeout = time.Second
)

// review decides in which lines an undecided transaction stands aside, and proposes its command if that is due.
func (s *scheduler) review(t *txn) {
	if t.isDecided {
		return
	}
	for i := range t.parts {
		p := &t.parts[i]
		if p.isStored {
			continue
		}
		isAside := s.standsAside(p)
		if isAside != p.isAside {
			p.isAside = isAside
			s.wake(p.line)
		} else if isAside && p.ask == nil && !p.hasAgreed && p.failures > 0 {
			s.wake(p.line) // its pause may have ended
		}
		if s.holdsAgentInVain(p) {
			s.wake(p.line)
		}
	}
	s.proposeIfDue(t)
}

// standsAside reports whether p lets other transactions pass, because its own cannot be decided soon.
func (s *scheduler) standsAside(p *part) bool {
	if p.ask != nil && p.ask.isProposed {
		return false
	}
	if !s.mayAsk(p) {
		return true
	}
	timeout := min(max(minTimeout, 4*s.answerTime), maxTimeout)
	isLateItself := s.isLate(p, timeout)
	for i := range p.txn.parts {
		q := &p.txn.parts[i]
		if q == p || q.isStored || (q.ask != nil && q.ask.isProposed) {
			continue
		}
		if !q.line.hasVoter() || !s.mayAsk(q) {
			return true
		}
		if !isLateItself && s.isLate(q, timeout+2*p.waited) {
			return true
		}
	}
	return false
}

// mayAsk reports whether a vote for p could count now.
func (s *scheduler) mayAsk(p *part) bool {
	t := p.txn
	hasTurn := t.begunRev != 0 && t.begunRev == p.line.status.Turn
	return !s.now.Before(p.notBefore) && (hasTurn || !t.storesVotes)
}

// isLate reports whether the transaction waits for p, whose line has made no progress for timeout.
func (s *scheduler) isLate(p *part, timeout time.Duration) bool {
	hasGivenWay := p.isAside && p.hasAgreed && p.ask == nil
	since := p.line.stalledSince
	return !p.isNext() && !hasGivenWay && !since.IsZero() && s.now.Sub(since) > timeout
}

// holdsAgentInVain reports whether p has a yes, which stops its agent's steps, in a transaction that has waited
// for maxTimeout and still lacks a voter.
func (s *scheduler) holdsAgentInVain(p *part) bool {
	a := p.ask
	if !p.isAside || a == nil || a.vote == nil || !a.vote.Yes || a.isProposed {
		return false
	}
	isAbsent := func(q part) bool { return !q.isStored && !q.line.hasVoter() }
	return s.now.Sub(p.txn.entered) >= maxTimeout && slices.ContainsFunc(p.txn.parts, isAbsent)
}

// giveWay withdraws the asks that keep another part from its ask. Those are the asks of younger transactions,
// and the asks of parts that stand aside. It also withdraws a yes that only keeps its agent from its steps.
func (s *scheduler) giveWay(l *line) {
	var waiting *part
	if at := slices.IndexFunc(l.parts, (*part).isWaiting); at >= 0 {
		waiting = l.parts[at]
	}
	for at := l.proposed; at < len(l.asks); at++ {
		p := l.asks[at].part
		isOvertaking := waiting != nil && waiting.txn.order < p.txn.order
		isBlocking := p.isAside && (waiting != nil || slices.ContainsFunc(l.asks[at+1:], func(a *ask) bool { return !a.part.isAside }))
		if isOvertaking || isBlocking || s.holdsAgentInVain(p) {
			s.void(l, at)
			return
		}
	}
}
