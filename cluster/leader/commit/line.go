// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// maxAsks limits the open asks of one agent.
const maxAsks = 256

// line holds the transactions of one agent.
type line struct {
	agent hawser.AgentID
	// status is the agent's status. It may be outdated while isStale is set.
	status           twophase.VoterStatus
	isStale, isWoken bool
	// users counts the parts that refer to the line.
	users int

	// owner is the attached claim, and voter gets the asks. Both may be zero.
	owner, voter voter
	// needsReady is set while the owner waits for VoterReady. unresolved lists its votes from earlier sessions.
	needsReady bool
	unresolved []*hawserv1.OpenVote
	// shift selects another worker after a failure.
	shift int

	// parts lists the parts that need a vote, in the order of their transactions.
	parts []*part
	// asks is the chain of open asks. Invariant: exactly the first proposed asks are proposed, and the others
	// follow the order of their transactions.
	asks     []*ask
	proposed int
	// stalledSince is the time from which the line has waited without progress, or zero.
	stalledSince time.Time
	// prepareTime is the smoothed time that the agent needs for a vote.
	prepareTime time.Duration
}

// ask is a request for a vote.
type ask struct {
	number uint64
	part   *part
	voter  voter
	// vote is nil until the agent has answered.
	vote *twophase.MemoryVote
	// isProposed is set once a command has the vote. isCounted is set while the state machine has counted the
	// vote, and the decision is not known.
	isProposed, isCounted bool
	// isOrphan is set if the voter has been replaced. isDoomed is set if an earlier yes has been dropped.
	isOrphan, isDoomed bool
	// isUnsent is set if the scheduler has answered the ask itself.
	isUnsent bool
	// done is the last message about the ask, which waits for those about earlier asks. It is nil until then.
	done *hawserv1.VoteDone
}

// lineOf returns the line of an agent, and wakes it.
func (s *scheduler) lineOf(agent hawser.AgentID) *line {
	l := s.lines[agent]
	if l == nil {
		l = &line{agent: agent, isStale: true}
		s.lines[agent] = l
	}
	s.wake(l)
	return l
}

func (l *line) hasVoter() bool { return l.voter.session != nil }

// hasOrphans reports whether a command in flight has a vote of an earlier voter.
func (l *line) hasOrphans() bool { return len(l.asks) > 0 && l.asks[0].isOrphan }

// isBlocked reports whether the agent cannot be asked, although it may have a voter.
func (l *line) isBlocked() bool {
	return l.status.IsLocked || l.status.Owes || len(l.unresolved) > 0 || l.hasOrphans()
}

// isNext reports whether p has a vote that rests only on proposed votes.
func (p *part) isNext() bool {
	a, l := p.ask, p.line
	return a != nil && a.vote != nil && !a.isProposed && l.asks[l.proposed] == a
}

// ahead returns the transaction for which p waits in the line, or zero.
func (l *line) ahead(p *part) hawser.TxnID {
	if len(l.asks) == 0 || l.asks[0].part == p {
		return hawser.TxnID{}
	}
	return l.asks[0].part.txn.id
}

// advance sends the messages and proposes the command that are due in a line.
func (s *scheduler) advance(l *line) {
	s.sendDone(l)
	if l.users > 0 || l.needsReady {
		s.updateVoter(l)
	}
	s.resolve(l)
	s.giveWay(l)
	for l.hasVoter() && !l.isBlocked() && len(l.asks) < maxAsks {
		p := s.nextToAsk(l)
		if p == nil {
			break
		}
		s.ask(p)
	}
	s.sendReady(l)
	if l.proposed < len(l.asks) && l.asks[l.proposed].vote != nil {
		s.proposeIfDue(l.asks[l.proposed].part.txn)
	}
	isWaiting := len(l.parts) > 0 && (l.proposed < len(l.asks) || l.isBlocked())
	if !isWaiting {
		l.stalledSince = time.Time{}
	} else if l.stalledSince.IsZero() {
		l.stalledSince = s.now
	}
	if l.users == 0 && len(l.asks) == 0 && l.owner.session == nil && s.lines[l.agent] == l {
		s.setVoter(l, voter{})
		delete(s.lines, l.agent)
	}
}

// sendDone removes the finished asks from the front of a chain. A replaced voter does not learn the decision of
// its stored vote, because the next voter must not wait for that.
func (s *scheduler) sendDone(l *line) {
	for len(l.asks) > 0 {
		a := l.asks[0]
		if a.done == nil && a.isOrphan && a.isCounted {
			s.drop(a)
		}
		if a.done == nil {
			return
		}
		if !a.isUnsent {
			s.send(a.voter, l.agent, &hawserv1.LeaderMessage{Kind: &hawserv1.LeaderMessage_Done{Done: a.done}})
		}
		l.asks = slices.Delete(l.asks, 0, 1)
		l.proposed--
		l.stalledSince = time.Time{}
		if a.part.ask == a {
			a.part.ask = nil
		}
		if t := a.part.txn; !t.isDecided {
			s.unreviewed = append(s.unreviewed, t)
		}
	}
}

// nextToAsk returns the part for which the agent can be asked now, or nil. An idle agent is asked once for a
// part that stands aside, because a no would end that transaction.
func (s *scheduler) nextToAsk(l *line) *part {
	if n := len(l.asks); n > 0 && !l.asks[n-1].isLikely() {
		return nil
	}
	if at := slices.IndexFunc(l.parts, (*part).isWaiting); at >= 0 {
		return l.parts[at]
	}
	if len(l.asks) > 0 {
		return nil
	}
	if at := slices.IndexFunc(l.parts, func(p *part) bool { return !p.hasAgreed && s.mayAsk(p) }); at >= 0 {
		return l.parts[at]
	}
	return nil
}

// isWaiting reports whether p waits for its ask.
func (p *part) isWaiting() bool { return p.ask == nil && !p.isAside }

// isLikely reports whether the agent's next vote may rest on this one. Every other participant must have voted
// yes, or have a line of its own, because two popular agents would otherwise wait for each other.
func (a *ask) isLikely() bool {
	p := a.part
	switch {
	case a.isDoomed || a.done != nil || p.txn.storesVotes:
		return false
	case a.isProposed:
		return true
	case p.isAside:
		return false
	case a.vote != nil && !a.vote.Yes:
		return true
	}
	for i := range p.txn.parts {
		if q := &p.txn.parts[i]; q != p && !q.isLikelyToAgree() {
			return false
		}
	}
	return true
}

func (p *part) isLikelyToAgree() bool {
	switch {
	case p.isStored:
		return true
	case p.ask == nil:
		return false
	case p.ask.vote != nil:
		return p.ask.vote.Yes
	}
	return len(p.line.parts) > 1
}

// ask adds an ask to the end of a chain. The scheduler answers for a served agent that has finished.
func (s *scheduler) ask(p *part) {
	l, t := p.line, p.txn
	s.lastAsk++
	p.ask = &ask{number: s.lastAsk, part: p, voter: l.voter}
	l.asks = append(l.asks, p.ask)
	s.wakeOthers(p)
	if l.voter.fence == 0 && l.status.IsFinished {
		p.ask.vote = &twophase.MemoryVote{Participant: uint64(p.index), Reason: "the agent has finished", Base: l.status.Head}
		p.ask.isUnsent = true
		return
	}
	m := &hawserv1.VoteAsk{
		Ask: p.ask.number, Txn: t.id.ID, Attempt: t.attempt, Deadline: timestamppb.New(time.Unix(0, t.deadline)),
		Head: l.status.Head, Schema: l.status.Schema, Whole: p.needsWhole, Failures: p.failures, Prefix: l.status.Prefix,
	}
	if t.request != nil {
		m.Payload = t.request.Participants[p.index].Payload
	} else {
		m.Payload = s.env.payload(t.id, p.index)
	}
	s.send(l.voter, l.agent, &hawserv1.LeaderMessage{Kind: &hawserv1.LeaderMessage_Ask{Ask: m}})
}

// wakeOthers wakes the other lines of p's transaction, if they have a further part to ask for.
func (s *scheduler) wakeOthers(p *part) {
	for i := range p.txn.parts {
		if l := p.txn.parts[i].line; l != p.line && len(l.parts) > 1 {
			s.wake(l)
		}
	}
}

// void withdraws the asks of a chain from the index at on, which must not be proposed.
func (s *scheduler) void(l *line, at int) {
	s.wake(l)
	if at >= len(l.asks) {
		return
	}
	first := l.asks[at]
	s.send(first.voter, l.agent, &hawserv1.LeaderMessage{Kind: &hawserv1.LeaderMessage_Void{Void: &hawserv1.VoteVoid{Ask: first.number}}})
	if first.vote != nil {
		l.stalledSince = time.Time{}
	}
	for _, a := range l.asks[at:] {
		a.part.ask = nil
		s.discardUpload(a)
	}
	l.asks = slices.Delete(l.asks, at, len(l.asks))
}

// drop ends a proposed ask whose vote has not committed. The votes that rest on a dropped yes cannot commit.
func (s *scheduler) drop(a *ask) {
	l := a.part.line
	a.done = &hawserv1.VoteDone{Ask: a.number}
	a.isCounted = false
	s.wake(l)
	if !a.vote.Yes {
		return
	}
	s.discardUpload(a)
	s.void(l, l.proposed)
	for _, later := range l.asks[slices.Index(l.asks, a)+1:] {
		later.isDoomed = true
	}
}

// discardUpload frees the staged parts of a large vote that will not commit.
func (s *scheduler) discardUpload(a *ask) {
	if a.vote == nil || a.vote.State == nil || a.vote.State.Content.Parts == 0 {
		return
	}
	// If the command fails, the parts expire later.
	_ = s.env.propose(&history.ExpireUploads{Uploads: [][16]byte{a.vote.State.Content.Upload}, Before: s.clusterTime + 1})
}
