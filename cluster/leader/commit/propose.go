// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"errors"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

const (
	// maxCommandBytes is the estimated size above which the votes of a transaction need several commands.
	// voteOverhead is the size of a vote without its texts and its content.
	maxCommandBytes = 320 << 10
	voteOverhead    = 256
	// The pause after a failure doubles from firstPause to maxPause.
	firstPause = 25 * time.Millisecond
	maxPause   = time.Second
	// reasonNotAsked explains a timeout at an agent whose transaction has stood aside all the time.
	reasonNotAsked = "the agent was not asked, because another participant had not voted"
)

// proposal is a command in flight, with the asks whose votes it carries.
type proposal struct {
	command fsm.Command
	asks    []*ask
}

// proposeIfDue proposes the next command of a transaction, if it has one.
func (s *scheduler) proposeIfDue(t *txn) {
	if t.isDecided || len(t.proposals) > 0 || s.now.Before(t.notBefore) {
		return
	}
	if s.clusterTime >= t.deadline {
		s.expire(t)
		return
	}
	no, yes, isComplete := t.nextVotes()
	if isComplete && !t.storesVotes && t.commandSize(yes) > maxCommandBytes {
		t.storesVotes = true
		t.recordAt = s.now
	}
	switch {
	case no != nil:
		s.settle(t, []*ask{no}, t.notes(no.part))
	case isComplete && !t.storesVotes:
		s.settle(t, yes, nil)
	case isComplete && !slices.ContainsFunc(yes, func(a *ask) bool { return !s.mayAsk(a.part) }):
		for _, a := range yes {
			s.settle(t, []*ask{a}, nil)
		}
	case t.request != nil && !s.now.Before(t.recordAt):
		s.submit(t, proposal{command: t.request})
	}
}

// nextVotes returns the votes that can be proposed: a no, or else the yes votes. It reports whether those
// are all that the transaction lacks.
func (t *txn) nextVotes() (no *ask, yes []*ask, isComplete bool) {
	missing := 0
	for i := range t.parts {
		switch p := &t.parts[i]; {
		case p.isStored:
		case !p.isNext():
			missing++
		case !p.ask.vote.Yes:
			return p.ask, nil, false
		default:
			yes = append(yes, p.ask)
		}
	}
	return nil, yes, missing == 0 && len(yes) > 0
}

// commandSize estimates the size of a command with the given votes.
func (t *txn) commandSize(votes []*ask) (size int) {
	if t.request != nil {
		size = t.request.Traits().Bytes
	}
	for _, a := range votes {
		size += voteOverhead + 2*(len(a.part.line.agent.Namespace)+len(a.part.line.agent.Name))
		if state := a.vote.State; state != nil {
			size += len(state.Content.Data) + len(state.Schema) + len(state.ContentType) + len(state.Instance)
		}
	}
	return size
}

// expire aborts a transaction that is past its deadline, so that its record shows who has not voted. The
// leader's sweeps abort a record for which the scheduler has nothing to add.
func (s *scheduler) expire(t *txn) {
	if notes := t.notes(nil); len(notes) > 0 || t.request != nil {
		t.notBefore = s.now.Add(firstPause)
		s.settle(t, nil, notes)
	}
}

// notes describes the participants for an abort, except the one that has voted no.
func (t *txn) notes(against *part) (notes []twophase.Note) {
	for i := range t.parts {
		p := &t.parts[i]
		n := twophase.Note{Participant: uint64(i), HasAgreed: p.hasAgreed, Failure: p.failure}
		if against == nil && n.Failure == "" && p.isAside && p.ask == nil && p.line.hasVoter() && !t.storesVotes {
			n.Failure = reasonNotAsked
		}
		if p != against && !p.isStored && (n.HasAgreed || n.Failure != "") {
			notes = append(notes, n)
		}
	}
	return notes
}

// settle proposes a command with the votes of the given asks.
func (s *scheduler) settle(t *txn, asks []*ask, notes []twophase.Note) {
	command := &twophase.SettleTxn{Begin: t.request, Notes: notes, Votes: make([]twophase.MemoryVote, len(asks))}
	if t.request == nil {
		command.ID, command.Attempt = t.id, t.attempt
	}
	for i, a := range asks {
		if l := a.part.line; l.proposed > 0 { // the vote rests on a version that may never exist
			a.vote.BaseHash = l.asks[l.proposed-1].hashAfter()
		}
		command.Votes[i] = *a.vote
	}
	if !s.submit(t, proposal{command, asks}) {
		return
	}
	for _, a := range asks {
		a.isProposed = true
		a.part.line.proposed++
		s.wake(a.part.line)
	}
}

// hashAfter returns the hash of the state that a proposed vote leaves, or zero if that state has committed.
func (a *ask) hashAfter() hawser.Hash {
	if a.vote.State != nil {
		return a.vote.State.SHA256
	}
	return a.vote.BaseHash
}

// submit passes a command to the node, and reports whether the node has accepted it.
func (s *scheduler) submit(t *txn, p proposal) bool {
	if err := s.env.propose(p.command); err != nil {
		s.retryOrRefuse(t, err)
		return false
	}
	t.proposals = append(t.proposals, p)
	s.proposing[t.attemptKey] = t
	return true
}

// retryOrRefuse handles a command that the node will not execute. A transaction without a record ends with the
// error, and has left no trace.
func (s *scheduler) retryOrRefuse(t *txn, err error) {
	if t.request != nil {
		s.answer(t, fsm.Result{}, err)
		s.forget(t)
		return
	}
	t.notBefore = s.now.Add(minTimeout)
}

// takeProposal removes the oldest proposal of a transaction for which isMatch returns true. It returns a nil
// transaction if the command is not the scheduler's.
func (s *scheduler) takeProposal(command fsm.Command, isMatch func(proposal) bool) (*txn, proposal) {
	var key attemptKey
	switch c := command.(type) {
	case *twophase.SettleTxn:
		key.id, key.attempt = c.Subject()
	case *twophase.BeginTxn:
		key = attemptKey{c.ID, c.Arrival.Attempt}
	default:
		return nil, proposal{}
	}
	t := s.proposing[key]
	if t == nil {
		return nil, proposal{}
	}
	at := slices.IndexFunc(t.proposals, isMatch)
	if at < 0 {
		return nil, proposal{}
	}
	p := t.proposals[at]
	t.proposals = slices.Delete(t.proposals, at, at+1)
	if len(t.proposals) == 0 {
		delete(s.proposing, key)
	}
	return t, p
}

// rejected handles a proposed command that will never be applied.
func (s *scheduler) rejected(command fsm.Command, err error) {
	t, p := s.takeProposal(command, func(p proposal) bool { return p.command == command })
	if t == nil {
		return
	}
	for _, a := range p.asks {
		s.drop(a)
	}
	s.retryOrRefuse(t, err)
}

// takeResult handles the result of a command, if the scheduler has proposed it.
func (s *scheduler) takeResult(command fsm.Command, res *fsm.Result) {
	t, p := s.takeProposal(command, func(p proposal) bool { return isSameCommand(p.command, command) })
	if t == nil {
		return
	}
	if refusal, ok := errors.AsType[*twophase.VoteError](res.Err); ok {
		s.refuseVotes(t, p.asks, refusal)
		return
	}
	isCounted := res.Err == nil && !res.Repeated
	for _, a := range p.asks {
		a.isCounted = isCounted
		if !isCounted {
			s.drop(a)
		}
	}
	if t.request == nil { // [scheduler.follow] reads the rest from the record
		if !isCounted {
			t.notBefore = s.now.Add(firstPause)
		}
		return
	}
	s.answer(t, *res, nil)
	switch {
	case !isCounted:
		s.forget(t)
	case res.Txn.State.Decided():
		s.decide(t, res.Txn)
		s.forget(t)
	default:
		s.addRecorded(t)
	}
}

// isSameCommand reports whether two commands about one attempt of a transaction have the same purpose. The
// state machine returns a decoded copy of each command.
func isSameCommand(a, b fsm.Command) bool {
	x, isSettle := a.(*twophase.SettleTxn)
	y, isAlsoSettle := b.(*twophase.SettleTxn)
	if !isSettle || !isAlsoSettle {
		return isSettle == isAlsoSettle
	}
	return slices.EqualFunc(x.Votes, y.Votes, func(v, w twophase.MemoryVote) bool { return v.Participant == w.Participant })
}

// refuseVotes handles votes that have failed a check. The agents are asked again.
func (s *scheduler) refuseVotes(t *txn, asks []*ask, refusal *twophase.VoteError) {
	if len(asks) == 0 {
		t.notBefore = s.now.Add(firstPause)
	}
	wasDoomed := slices.ContainsFunc(asks, func(a *ask) bool { return a.isDoomed })
	for _, a := range asks {
		p := a.part
		p.line.isStale = true
		s.drop(a)
		if wasDoomed || (!refusal.Agent.IsZero() && refusal.Agent != p.line.agent) {
			continue
		}
		p.hasAgreed = false
		if p.failures > 0 { // one refusal is usual after another write
			p.notBefore = s.now.Add(pauseAfter(p.failures - 1))
		}
		p.failures++
		switch hawser.CodeOf(refusal.Err) { //nolint:exhaustive // the other refusals explain a timeout
		case hawser.CodeKeyframeNeeded:
			p.needsWhole = true
		case hawser.CodeConflict, hawser.CodeFenced, hawser.CodeBusy, hawser.CodeTxnLocked:
		default:
			p.failure = "the agent's vote was refused: " + hawser.CodeOf(refusal.Err).String()
		}
	}
}

// pauseAfter returns the pause after a failure that follows the given number of failures.
func pauseAfter(failures uint32) time.Duration { return min(firstPause<<min(failures, 10), maxPause) }
