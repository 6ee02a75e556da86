// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// process is a voter that follows voting.proto. It never modifies an element of a slice, so copies share them.
type process struct {
	// session is nil unless the process votes in memory. Its outbox holds the messages in flight to the process,
	// and requests holds those to the leader.
	session  *session
	requests []Message
	seats    [len(agentNames)]seat
	// prepareTime is the time that each answer takes.
	prepareTime time.Duration
}

// seat is a process's view of one agent.
type seat struct {
	// fence is 0 for a worker.
	fence, version uint64
	state          ledger
	// asks lists the unanswered asks. The answer to the first is ready at readyAt, which is zero until it begins.
	asks    []*hawserv1.VoteAsk
	readyAt time.Time
	votes   []openVote
}

// openVote is a vote, with the version and the state that it would leave.
type openVote struct {
	ask     *hawserv1.VoteAsk
	isYes   bool
	version uint64
	state   ledger
}

func (w *world) isWorker(i int) bool { return i >= len(w.agents) }

// connect opens a new session for a process, and queues its attach.
func (w *world) connect(i int) {
	p := &w.processes[i]
	p.session = &session{isBusy: true, lines: map[*line]struct{}{}}
	attach := &hawserv1.VoterAttach{}
	m := Message{ID: prefix, VoterMessage: &hawserv1.VoterMessage{Kind: &hawserv1.VoterMessage_Attach{Attach: attach}}}
	if w.isWorker(i) {
		clear(p.seats[:])
	} else {
		s := &p.seats[i]
		s.asks = nil
		s.readyAt = time.Time{}
		m.ID = agentID(i)
		m.Fence = s.fence
		for _, v := range s.votes {
			attach.Open = append(attach.Open, &hawserv1.OpenVote{Ask: v.ask.GetAsk(), Txn: v.ask.GetTxn(), Attempt: v.ask.GetAttempt()})
		}
	}
	p.requests = []Message{m}
}

// abandon makes a process stop using its session, without the knowledge of the leader.
func (w *world) abandon(i int) {
	if s := w.processes[i].session; s != nil {
		s.isBusy = false
		s.lastSeen = w.now
		w.abandoned = append(w.abandoned, s)
	}
}

// send passes the oldest message of a process to the leader.
func (w *world) send(i int) {
	p := &w.processes[i]
	m := p.requests[0]
	p.requests = p.requests[1:]
	w.update(func(s *scheduler) {
		if !s.isFollowing {
			s.load()
		}
		s.receive(p.session, m)
	})
}

// hasWork reports whether [world.receive] would do anything.
func (w *world) hasWork(i int) bool {
	p := &w.processes[i]
	if p.session == nil {
		return false
	}
	for agent := range w.agents {
		if s := &p.seats[agent]; len(s.asks) > 0 && !w.now.Before(s.readyAt) {
			return true
		}
	}
	return len(p.session.outbox) > 0
}

// receive makes a process handle its messages, and answer its asks. If fails is set, the first answer is a failure.
func (w *world) receive(i int, fails bool) {
	p := &w.processes[i]
	for _, m := range p.session.outbox {
		if m.GetName() != prefix.Name {
			agent := agentIndex(m.GetName())
			w.handle(agent, &p.seats[agent], m)
		}
	}
	p.session.outbox = nil
	for agent := range w.agents {
		for s := &p.seats[agent]; len(s.asks) > 0; fails = false {
			if s.readyAt.IsZero() {
				s.readyAt = w.now.Add(p.prepareTime)
			}
			if w.now.Before(s.readyAt) {
				break
			}
			m := w.answer(agent, s, fails)
			m.GetBallot().Took = durationpb.New(p.prepareTime)
			p.requests = append(slices.Clip(p.requests), m)
		}
	}
}

func (w *world) handle(agent int, s *seat, m *hawserv1.LeaderMessage) {
	switch {
	case m.GetFence() != s.fence || m.GetRefused() != nil:
		w.failf("the voter with the fence %d got %v", s.fence, m)
	case m.GetAsk() != nil:
		if string(m.GetAsk().GetPayload()) != m.GetAsk().GetTxn() && w.now.Before(deadline) {
			w.failf("an ask has the wrong payload: %v", m)
		}
		s.asks = append(slices.Clip(s.asks), m.GetAsk())
	case m.GetVoid() != nil:
		first := m.GetVoid().GetAsk()
		s.asks = slices.DeleteFunc(slices.Clone(s.asks), func(a *hawserv1.VoteAsk) bool { return a.GetAsk() >= first })
		s.votes = slices.DeleteFunc(slices.Clone(s.votes), func(v openVote) bool { return v.ask.GetAsk() >= first })
		if len(s.asks) == 0 {
			s.readyAt = time.Time{}
		}
	case m.GetDone() != nil:
		w.finish(agent, s, m.GetDone())
	case len(s.votes) == 0:
		w.load(agent, s, m.GetReady().GetHead())
	}
}

// finish ends the oldest open vote, and compares the reported outcome with the store.
func (w *world) finish(agent int, s *seat, done *hawserv1.VoteDone) {
	if len(s.votes) == 0 || s.votes[0].ask.GetAsk() != done.GetAsk() {
		w.failf("agent %c got %v, which is not about its oldest open vote", 'a'+agent, done)
		return
	}
	v := s.votes[0]
	s.votes = s.votes[1:]
	versions := w.model.agents[agent].versions
	isStored := func(number uint64) bool {
		return v.isYes && number > 0 && number <= uint64(len(versions)) && versions[number-1].state == v.state
	}
	switch {
	case done.GetCommitted() && isStored(done.GetVersion()):
		s.version = done.GetVersion()
		s.state = v.state
	case done.GetCommitted():
		w.failf("agent %c got %v, but the store does not have the state of that vote", 'a'+agent, done)
	case s.fence != 0 && isStored(v.version): // another worker may have made the same vote
		w.failf("agent %c got %v, but that vote has committed", 'a'+agent, done)
	}
}

// load reads a version from the store, if it is newer than the seat's.
func (w *world) load(agent int, s *seat, number uint64) {
	if number > s.version {
		s.version = number
		s.state = w.model.agents[agent].versions[number-1].state
	}
}

// answer returns the ballot for a seat's first ask.
func (w *world) answer(agent int, s *seat, fails bool) Message {
	ask := s.asks[0]
	s.asks = s.asks[1:]
	s.readyAt = time.Time{}
	ballot := &hawserv1.Ballot{Ask: ask.GetAsk(), Kind: hawserv1.BallotKind_BALLOT_KIND_NO, Reason: "cannot pay"}
	m := Message{ID: agentID(agent), VoterMessage: &hawserv1.VoterMessage{Fence: s.fence, Kind: &hawserv1.VoterMessage_Ballot{Ballot: ballot}}}
	if fails {
		ballot.Kind = hawserv1.BallotKind_BALLOT_KIND_FAILED
		return m
	}
	v := openVote{ask: ask}
	if n := len(s.votes); n > 0 {
		v.version = s.votes[n-1].version
		v.state = s.votes[n-1].state
	} else {
		w.load(agent, s, ask.GetHead())
		v.version = s.version
		v.state = s.state
	}
	ballot.Base = v.version
	if m.State = w.prepare(agent, txnIndex(ask.GetTxn()), v.state); m.State != nil {
		ballot.Kind = hawserv1.BallotKind_BALLOT_KIND_YES
		v.isYes = true
		v.version++
		v.state = ledger(m.State.SHA256)
		m.State.Request.Nonce = hawser.Nonce{2, byte(v.version)}
	}
	s.votes = append(slices.Clip(s.votes), v)
	return m
}
