// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// This file copies and compares worlds. A new pointer in the scheduler needs a line in copier, and a new field
// that affects its decisions needs one in encoder.

// copier copies the objects of a scheduler. It maps each original to its copy.
type copier map[any]any

// copyOf returns the copy of p. fill replaces the pointers in a new, shallow copy.
func copyOf[T any](c copier, p *T, fill func(*T)) *T {
	if p == nil {
		return nil
	}
	if known, ok := c[p].(*T); ok {
		return known
	}
	copied := new(*p)
	c[p] = copied
	fill(copied)
	return copied
}

func mapped[T any](list []T, f func(T) T) []T {
	list = slices.Clone(list)
	for i := range list {
		list[i] = f(list[i])
	}
	return list
}

func mappedValues[K comparable, V any](m map[K]V, f func(V) V) map[K]V {
	m = maps.Clone(m)
	for key, value := range m {
		m[key] = f(value)
	}
	return m
}

// world copies a world that has no machine.
func (c copier) world(old *world) *world {
	clear(c)
	w := new(*old)
	w.reader = &w.model
	w.model.agents = slices.Clone(w.model.agents)
	w.model.txns = slices.Clone(w.model.txns)
	w.kinds = slices.Clone(w.kinds)
	w.saves = slices.Clone(w.saves)
	w.abandoned = mapped(w.abandoned, c.session)
	w.processes = mapped(w.processes, func(p process) process {
		p.session = c.session(p.session)
		return p
	})
	w.calls = mapped(w.calls, func(x call) call {
		x.outcome = c.outcome(x.outcome)
		return x
	})
	s := new(*w.leader)
	s.env = w
	s.txns = mapped(s.txns, c.txn)
	s.unrecorded = mappedValues(s.unrecorded, c.txn)
	s.recorded = mappedValues(s.recorded, c.txn)
	s.proposing = mappedValues(s.proposing, c.txn)
	s.lines = mappedValues(s.lines, c.line)
	s.workers = mappedValues(s.workers, func(list []*session) []*session { return mapped(list, c.session) })
	s.woken = nil
	s.unreviewed = nil
	w.leader = s
	return w
}

func (c copier) outcome(o *outcome) *outcome {
	return copyOf(c, o, func(o *outcome) { o.done = make(chan struct{}) })
}

func (c copier) session(s *session) *session {
	return copyOf(c, s, func(s *session) {
		s.outbox = slices.Clip(s.outbox)
		s.prefixes = slices.Clone(s.prefixes)
		lines := s.lines
		s.lines = map[*line]struct{}{}
		for l := range lines {
			s.lines[c.line(l)] = struct{}{}
		}
	})
}

func (c copier) txn(t *txn) *txn {
	return copyOf(c, t, func(t *txn) {
		t.parts = slices.Clone(t.parts)
		for i := range t.parts {
			p := &t.parts[i]
			p.txn = t
			p.line = c.line(p.line)
			p.ask = c.ask(p.ask)
		}
		if t.request != nil {
			t.outcome = c.outcome(t.outcome)
		}
		t.proposals = mapped(t.proposals, func(p proposal) proposal { return proposal{p.command, mapped(p.asks, c.ask)} })
	})
}

func (c copier) part(p *part) *part { return &c.txn(p.txn).parts[p.index] }

func (c copier) line(l *line) *line {
	return copyOf(c, l, func(l *line) {
		l.owner.session = c.session(l.owner.session)
		l.voter.session = c.session(l.voter.session)
		l.parts = mapped(l.parts, c.part)
		l.asks = mapped(l.asks, c.ask)
	})
}

func (c copier) ask(a *ask) *ask {
	return copyOf(c, a, func(a *ask) {
		a.part = c.part(a.part)
		a.voter.session = c.session(a.voter.session)
		if a.vote != nil {
			a.vote = new(*a.vote)
		}
	})
}

// encoder encodes a world, so that worlds with the same behaviour are equal. It renumbers asks and sessions.
type encoder struct {
	data     []byte
	asks     []uint64
	sessions []*session
}

func (e *encoder) numbers(numbers ...uint64) {
	for _, n := range numbers {
		e.data = binary.AppendUvarint(e.data, n)
	}
}

func (e *encoder) count(n int) { e.numbers(uint64(n)) }

func (e *encoder) flags(flags ...bool) {
	var bits uint64
	for i, isSet := range flags {
		if isSet {
			bits |= 1 << i
		}
	}
	e.numbers(bits)
}

func (e *encoder) text(s string) { e.data = append(append(e.data, s...), 0) }

func (e *encoder) time(t time.Time) { e.numbers(uint64(max(t.UnixMilli()-start.UnixMilli()+1, 0))) }

// state encodes the part of a ledger that worlds with up to three transfers use.
func (e *encoder) state(l ledger) { e.data = append(e.data, l[:4]...) }

// renumber returns the position of x in *seen, to which it adds a new x.
func renumber[T comparable](seen *[]T, x T) int {
	if !slices.Contains(*seen, x) {
		*seen = append(*seen, x)
	}
	return slices.Index(*seen, x)
}

func (e *encoder) askNumber(n uint64) { e.count(renumber(&e.asks, n)) }

func (e *encoder) session(s *session) { e.count(renumber(&e.sessions, s)) }

func (e *encoder) world(w *world) []byte {
	*e = encoder{e.data[:0], e.asks[:0], append(e.sessions[:0], nil)}
	e.time(w.now)
	e.flags(w.refusesNext)
	e.data = append(e.data, w.kinds...)
	e.store(&w.model)
	for _, c := range w.calls {
		e.flags(c.isSent, c.outcome != nil)
	}
	e.count(len(w.queue))
	for _, c := range w.queue {
		e.command(c)
	}
	e.count(len(w.unseen))
	for _, applied := range w.unseen {
		e.command(applied.Commands[0])
		e.numbers(uint64(hawser.CodeOf(applied.Results[0].Err)))
		for _, event := range applied.Results[0].Events {
			e.text(event.Name.Name)
		}
	}
	for i := range w.processes {
		e.process(&w.processes[i], len(w.agents))
	}
	e.scheduler(w.leader, len(w.agents))
	return e.data
}

func (e *encoder) store(m *modelStore) {
	for i := range m.agents {
		a := &m.agents[i]
		e.numbers(a.epoch, a.head())
		e.state(a.staged)
		for _, v := range a.versions {
			e.state(v.state)
		}
	}
	for i := range m.txns {
		t := &m.txns[i]
		e.numbers(t.attempt, t.begunRev, uint64(t.State))
		for _, p := range t.Participants {
			e.flags(t.hasRecord, p.Vote == hawser.VoteYes, p.Quiet, p.Acknowledged)
		}
	}
}

func (e *encoder) command(command fsm.Command) {
	switch c := command.(type) {
	case *twophase.BeginTxn:
		e.text(c.ID.ID)
		e.numbers(1, c.Arrival.Attempt, uint64(len(c.Arrival.Seen)))
	case *twophase.SettleTxn:
		id, attempt := c.Subject()
		e.text(id.ID)
		e.numbers(2, attempt, uint64(len(c.Votes)))
		e.flags(c.Begin != nil)
		for i := range c.Votes {
			e.vote(&c.Votes[i])
		}
	case *twophase.AcknowledgeTxn:
		e.text(c.ID.ID)
		e.numbers(3, c.Fence)
		e.text(c.Agent.Name)
	}
}

func (e *encoder) vote(v *twophase.MemoryVote) {
	e.flags(v.Yes)
	e.numbers(v.Participant, v.Fence, v.Base)
	e.state(ledger(v.BaseHash))
	if v.State != nil {
		e.state(ledger(v.State.SHA256))
	}
}

func (e *encoder) voteAsk(a *hawserv1.VoteAsk) {
	e.askNumber(a.GetAsk())
	e.text(a.GetTxn())
	e.numbers(a.GetAttempt(), a.GetHead())
}

func (e *encoder) process(p *process, agents int) {
	if e.session(p.session); p.session == nil {
		return
	}
	e.count(len(p.session.outbox))
	for _, m := range p.session.outbox {
		e.text(m.GetName())
		e.voteAsk(m.GetAsk())
		e.askNumber(m.GetDone().GetAsk())
		e.askNumber(m.GetVoid().GetAsk())
		e.numbers(m.GetDone().GetVersion(), m.GetReady().GetHead())
	}
	e.count(len(p.requests))
	for _, m := range p.requests {
		e.askNumber(m.GetBallot().GetAsk())
		e.numbers(uint64(m.GetBallot().GetKind()), m.GetBallot().GetBase())
		if m.State != nil {
			e.state(ledger(m.State.SHA256))
		}
	}
	for agent := range agents { // a process without a prepare time leaves no ask unanswered
		s := &p.seats[agent]
		e.numbers(s.version, uint64(len(s.votes)))
		for _, v := range s.votes {
			e.voteAsk(v.ask)
			e.numbers(v.version)
			e.state(v.state)
		}
	}
}

func (e *encoder) scheduler(s *scheduler, agents int) {
	e.flags(s.isFollowing)
	e.numbers(s.lastAttempt, uint64(s.answerTime), uint64(len(s.workers[prefix])))
	for _, w := range s.workers[prefix] {
		e.session(w)
		e.time(w.lastSeen)
	}
	for _, t := range s.txns {
		if !t.isOver {
			e.txn(t)
		}
	}
	for agent := range agents {
		l := s.lines[agentID(agent)]
		if e.flags(l != nil); l != nil {
			e.line(l)
		}
	}
}

func (e *encoder) txn(t *txn) {
	e.text(t.id.ID)
	e.flags(t.storesVotes, t.request != nil, t.isDecided)
	e.numbers(t.attempt, t.begunRev, uint64(len(t.proposals)))
	e.time(t.notBefore)
	e.time(t.entered)
	if t.request != nil {
		e.time(t.recordAt)
	}
	for i := range t.parts {
		p := &t.parts[i]
		e.flags(p.isStored, p.owes, p.isAside, p.hasAgreed, p.failure != "")
		e.numbers(uint64(p.waited), uint64(p.failures))
		e.time(p.notBefore)
	}
}

func (e *encoder) line(l *line) {
	e.flags(l.isStale, l.needsReady, l.status.IsLocked, l.status.Owes)
	e.numbers(l.status.Head, l.status.Fence, l.status.Turn, l.voter.fence, uint64(l.shift), uint64(len(l.unresolved)), uint64(len(l.asks)))
	e.session(l.voter.session)
	e.time(l.stalledSince)
	for _, a := range l.asks {
		e.askNumber(a.number)
		e.session(a.voter.session)
		e.text(a.part.txn.id.ID)
		e.numbers(a.part.txn.attempt, a.done.GetVersion())
		e.flags(a.vote != nil, a.isProposed, a.isCounted, a.isOrphan, a.isDoomed, a.done != nil)
		if a.vote != nil {
			e.vote(a.vote)
		}
	}
}
