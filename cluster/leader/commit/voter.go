// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// workerTimeout is the time without a request after which a worker's agents move to another worker.
const workerTimeout = time.Second

// voter votes for an agent through a session. The fence is 0 for the worker of a served prefix.
type voter struct {
	session *session
	fence   uint64
}

// Message is a validated message of a voter.
type Message struct {
	*hawserv1.VoterMessage
	// ID is the agent, or the served prefix.
	ID hawser.AgentID
	// State is the verified state of a yes, or nil.
	State *history.Save
	// Refusal, if not nil, rejects an attach.
	Refusal error
}

// receive handles a message of a session.
func (s *scheduler) receive(from *session, m Message) {
	v := voter{from, m.GetFence()}
	switch {
	case m.Refusal != nil:
		s.refuse(v, m.ID, m.Refusal)
	case m.GetBallot() != nil:
		if a := s.openAsk(from, m.ID, m.GetBallot().GetAsk()); a != nil && a.vote == nil {
			s.takeAnswer(a, m.GetBallot(), m.State)
		}
	case m.GetAttach() != nil && v.fence == 0:
		s.addWorker(from, m.ID)
	case m.GetAttach() != nil:
		s.attach(v, m.ID, m.GetAttach().GetOpen())
	case v.fence == 0:
		s.removeWorker(from, m.ID)
	default:
		if l := s.lines[m.ID]; l != nil && l.owner == v {
			s.detach(l)
		}
	}
}

func (s *scheduler) send(to voter, agent hawser.AgentID, m *hawserv1.LeaderMessage) {
	if to.session.isEnded {
		return
	}
	m.Name = agent.Name
	m.Fence = to.fence
	if len(to.session.outbox) == 0 {
		s.mailed = append(s.mailed, to.session)
	}
	to.session.outbox = append(to.session.outbox, m)
}

func (s *scheduler) refuse(to voter, agent hawser.AgentID, err error) {
	refused := &hawserv1.VoterRefused{Code: uint32(hawser.CodeOf(err)), Message: err.Error()}
	s.send(to, agent, &hawserv1.LeaderMessage{Kind: &hawserv1.LeaderMessage_Refused{Refused: refused}})
}

// attach makes v the voter of a claimed agent. It ends another session with the same claim, because a delayed
// request may have opened this one. The process then notices the loss, and attaches again.
func (s *scheduler) attach(v voter, agent hawser.AgentID, open []*hawserv1.OpenVote) {
	l := s.lineOf(agent)
	l.status = s.env.voterStatus(agent)
	l.isStale = false
	if l.status.Fence != v.fence {
		l.isStale = true
		s.refuse(v, agent, claimEnded())
		return
	}
	if l.owner.fence == v.fence && l.owner.session != v.session {
		s.end(l.owner.session)
	}
	s.detach(l)
	l.owner = v
	l.needsReady = true
	l.unresolved = open
	s.setVoter(l, v)
}

func claimEnded() error { return hawser.Errorf(hawser.CodeFenced, "", "", "the claim has ended") }

// detach removes the voter of a line.
func (s *scheduler) detach(l *line) {
	l.owner = voter{}
	l.needsReady = false
	l.unresolved = nil
	s.setVoter(l, voter{})
	s.wake(l)
}

// setVoter replaces the voter of a line, and withdraws the asks of the previous voter.
func (s *scheduler) setVoter(l *line, v voter) {
	if l.voter == v {
		return
	}
	if l.hasVoter() {
		s.void(l, l.proposed)
		delete(l.voter.session.lines, l)
	}
	for _, a := range l.asks {
		a.isOrphan = true
	}
	l.voter = v
	l.stalledSince = time.Time{}
	if l.hasVoter() {
		v.session.lines[l] = struct{}{}
	}
	for _, p := range l.parts {
		s.unreviewed = append(s.unreviewed, p.txn)
	}
}

// updateVoter reads the status of a line if that is stale, and chooses its voter.
func (s *scheduler) updateVoter(l *line) {
	if l.owner.session == nil && len(s.workers) == 0 {
		s.setVoter(l, voter{})
		return
	}
	if l.isStale {
		l.status = s.env.voterStatus(l.agent)
		l.isStale = false
	}
	if l.owner.session != nil && l.owner.fence != l.status.Fence {
		if l.needsReady || len(l.asks) > 0 {
			s.refuse(l.owner, l.agent, claimEnded())
		}
		s.detach(l)
	}
	if l.owner.session == nil {
		s.setVoter(l, voter{session: s.workerFor(l)})
	}
}

// workerFor returns the session that votes for an agent without an owner, or nil. An agent keeps its worker,
// whose cache then has the state.
func (s *scheduler) workerFor(l *line) *session {
	workers := s.workers[hawser.AgentID{Namespace: l.agent.Namespace, Name: l.status.Prefix}]
	if len(workers) <= 1 {
		return cmp.Or(workers...)
	}
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(l.agent.Name)) // a hash returns no error
	first := int(hash.Sum32()>>1)%len(workers) + l.shift
	for i := range workers {
		if w := workers[(first+i)%len(workers)]; !w.isSilent(s.now, workerTimeout) {
			return w
		}
	}
	return workers[first%len(workers)]
}

func (l *line) hasSilentWorker(now time.Time) bool {
	return l.hasVoter() && l.voter.fence == 0 && l.voter.session.isSilent(now, workerTimeout)
}

func (s *scheduler) addWorker(w *session, prefix hawser.AgentID) {
	if !slices.Contains(w.prefixes, prefix) {
		w.prefixes = append(w.prefixes, prefix)
		s.workers[prefix] = append(s.workers[prefix], w)
	}
	s.wakeAll()
	s.send(voter{session: w}, prefix, &hawserv1.LeaderMessage{Kind: &hawserv1.LeaderMessage_Ready{Ready: &hawserv1.VoterReady{}}})
}

func (s *scheduler) removeWorker(w *session, prefix hawser.AgentID) {
	w.prefixes = slices.DeleteFunc(w.prefixes, func(p hawser.AgentID) bool { return p == prefix })
	s.workers[prefix] = slices.DeleteFunc(s.workers[prefix], func(other *session) bool { return other == w })
	if len(s.workers[prefix]) == 0 {
		delete(s.workers, prefix)
	}
	s.wakeAll()
}

// end ends a session, and withdraws its offers and its votes.
func (s *scheduler) end(old *session) {
	if old.isEnded {
		return
	}
	old.isEnded = true
	old.outbox = nil
	s.mailed = append(s.mailed, old)
	for len(old.prefixes) > 0 {
		s.removeWorker(old, old.prefixes[0])
	}
	for _, l := range slices.SortedFunc(maps.Keys(old.lines), func(a, b *line) int { return cmp.Compare(a.agent.Name, b.agent.Name) }) {
		s.detach(l)
	}
}

// resolve reports the outcomes of the owner's votes from earlier sessions, once none of them can still commit.
func (s *scheduler) resolve(l *line) {
	if len(l.unresolved) == 0 || l.hasOrphans() || l.status.IsLocked {
		return
	}
	for _, open := range l.unresolved {
		done := &hawserv1.VoteDone{Ask: open.GetAsk()}
		id := hawser.TxnID{Namespace: l.agent.Namespace, ID: open.GetTxn()}
		done.Version, done.Committed = s.env.committedVersion(id, open.GetAttempt(), l.agent)
		s.send(l.owner, l.agent, &hawserv1.LeaderMessage{Kind: &hawserv1.LeaderMessage_Done{Done: done}})
	}
	l.unresolved = nil
}

func (s *scheduler) sendReady(l *line) {
	if !l.needsReady || len(l.unresolved) > 0 || l.hasOrphans() {
		return
	}
	l.needsReady = false
	ready := &hawserv1.VoterReady{Head: s.env.committedHead(l.agent)}
	s.send(l.owner, l.agent, &hawserv1.LeaderMessage{Kind: &hawserv1.LeaderMessage_Ready{Ready: ready}})
}

// openAsk returns the ask with a number that a session has got for an agent, or nil if that ask has ended.
func (s *scheduler) openAsk(from *session, agent hawser.AgentID, number uint64) *ask {
	l := s.lines[agent]
	if l == nil {
		return nil
	}
	at, isOpen := slices.BinarySearchFunc(l.asks, number, func(a *ask, n uint64) int { return cmp.Compare(a.number, n) })
	if !isOpen || l.asks[at].voter.session != from {
		return nil
	}
	return l.asks[at]
}

// takeAnswer handles the first answer to an ask.
func (s *scheduler) takeAnswer(a *ask, b *hawserv1.Ballot, state *history.Save) {
	p, l := a.part, a.part.line
	s.measure(p, b.GetTook().AsDuration())
	p.hasAgreed = b.GetKind() == hawserv1.BallotKind_BALLOT_KIND_YES
	if b.GetKind() == hawserv1.BallotKind_BALLOT_KIND_FAILED {
		p.failure = b.GetReason()
		p.notBefore = s.now.Add(pauseAfter(p.failures))
		p.failures++
		l.shift++
		s.void(l, slices.Index(l.asks, a))
	} else {
		p.failure = ""
		a.vote = &twophase.MemoryVote{Participant: uint64(p.index), Yes: p.hasAgreed, Fence: a.voter.fence, Base: b.GetBase(), State: state}
		if !p.hasAgreed {
			a.vote.Reason = b.GetReason()
		}
	}
	s.wake(l)
	s.wakeOthers(p)
	s.review(p.txn)
}

// measure records the time for which a line has waited for an answer, and the time that the agent has worked.
func (s *scheduler) measure(p *part, took time.Duration) {
	l := p.line
	if !l.stalledSince.IsZero() && l.stalledSince.Before(s.now) {
		waited := s.now.Sub(l.stalledSince)
		p.waited = max(p.waited, waited)
		if step := s.answerTime/16 + 100*time.Microsecond; waited > s.answerTime {
			s.answerTime += step
		} else {
			s.answerTime = max(s.answerTime-step, 0)
		}
	}
	l.stalledSince = s.now
	l.prepareTime += (min(max(took, 0), hawser.MaxTxnTimeout) - l.prepareTime) / 8
}
