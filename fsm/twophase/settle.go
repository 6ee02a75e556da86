// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// SettleTxn carries the votes that the leader has collected in memory. It checks the fence and the base of
// each vote, and then decides the transaction. If a check fails, it counts no vote, and Result.Err is a
// [VoteError]. Safety depends on this command alone, and not on the order in which the leader asks.
//
// A single yes that does not decide a transaction with a record is stored, as by [VoteTxn].
type SettleTxn struct {
	// Begin is the request of a transaction without a record, and nil otherwise. The command then also makes
	// every check of [BeginTxn.Apply], and its result may describe an earlier transaction. The request must
	// have [Arrival.Seen].
	Begin *BeginTxn
	// ID and Attempt name a transaction with a record.
	ID      hawser.TxnID
	Attempt uint64
	// Votes holds one no, or any number of yes votes in the order of their participants. Without votes, the
	// command only aborts a transaction that is past its deadline.
	Votes []MemoryVote
	// Notes describes the other participants. It is stored only with an abort.
	Notes []Note
}

// Note describes a participant whose vote does not count, because the transaction is aborted.
type Note struct {
	// Participant is the index of the agent in the transaction.
	Participant uint64
	// HasAgreed is set if the agent has voted yes. Otherwise Failure is the reason why it has not voted.
	HasAgreed bool
	Failure   string
}

// Fields implements [table.Record].
func (s *SettleTxn) Fields(f *table.Fields) {
	if table.Some(f, &s.Begin) {
		s.Begin.Fields(f)
	} else {
		f.Txn(&s.ID)
		f.Uint(&s.Attempt)
	}
	for i := range table.Items(f, minMemoryVote, &s.Votes) {
		s.Votes[i].Fields(f)
	}
	for i := range table.Items(f, 3, &s.Notes) {
		n := &s.Notes[i]
		f.Uint(&n.Participant)
		f.Bool(&n.HasAgreed)
		f.String(&n.Failure)
	}
}

// Traits implements fsm.Treated.
func (s *SettleTxn) Traits() table.Traits {
	var t table.Traits
	if s.Begin != nil {
		t = s.Begin.Traits()
	}
	for i := range s.Votes {
		if state := s.Votes[i].State; state != nil {
			t.Bytes += len(state.Content.Data)
			t.Grows = true
		}
	}
	return t
}

// Subject returns the transaction that the command is about.
func (s *SettleTxn) Subject() (id hawser.TxnID, attempt uint64) {
	if s.Begin != nil {
		return s.Begin.ID, s.Begin.Arrival.Attempt
	}
	return s.ID, s.Attempt
}

// Apply counts the votes. It checks, in this order: the request or the record, deadline, fields, and for each
// vote its fence, the agent's other transactions, and its base. It then checks the contents and the limits.
func (s *SettleTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if s.Begin == nil {
		return s.settleRecord(c)
	}
	if len(s.Begin.Arrival.Seen) == 0 {
		return c.Refuse(table.Invalid(opBegin, "a transaction without a record needs its arrival"))
	}
	t, res, isAnswered, err := s.Begin.screen(c, s.Notes)
	if isAnswered || err != nil {
		return res, err
	}
	row := &table.Txn{TxnRecord: t.TxnRecord}
	votes, refusal, err := s.checkVotes(c, row)
	switch {
	case err != nil || refusal != nil:
		return c.RefuseOr(refusal, err)
	case votes.next.State == hawser.TxnAborted:
		return c.abortNew(&t, votes.last, s.Notes)
	case votes.next.State != hawser.TxnCommitted || followsCommit(&t.TxnRecord):
		return c.Refuse(&VoteError{Err: table.Invalid("vote", "the transaction needs a record")})
	}
	row.BegunRev = c.reserveRevision()
	if err := t.takeID(c); err != nil {
		return table.Result{}, err
	}
	row.Txn = votes.next
	saves, err := votes.publish(c, row)
	if err != nil {
		return table.Result{}, err
	}
	res, err = c.logNew(row)
	res.Saves = saves
	return res, err
}

// settleRecord implements [SettleTxn.Apply] for a transaction with a record.
func (s *SettleTxn) settleRecord(c Txns) (table.Result, error) {
	if err := s.expire(c); err != nil {
		return table.Result{}, err
	}
	t, refusal, err := c.knownTxn("vote", s.ID, 0, s.Attempt)
	if err != nil || refusal != nil || len(s.Votes) == 0 {
		return c.resultOrRefusal(t, refusal, err)
	}
	if err := c.abortIfRedone(t); err != nil {
		return table.Result{}, err
	}
	if t.State != hawser.TxnPending {
		return c.refuseTxn(t, hawser.Errorf(hawser.CodeRefused, "vote", t.ID.String(), "the transaction is %s", t.State), nil)
	}
	votes, refusal, err := s.checkVotes(c, t)
	if err != nil || refusal != nil {
		return c.refuseTxn(t, refusal, err)
	}
	if !votes.next.State.Decided() {
		return s.store(c, t, votes)
	}
	if votes.next.State == hawser.TxnAborted {
		addNotes(&votes.next, s.Notes)
	} else if _, err := votes.publish(c, t); err != nil {
		return table.Result{}, err
	}
	onlyStored := slices.DeleteFunc(votes.actions, func(a txn.Action) bool {
		needsLock := a.Kind == txn.Lock || a.Kind == txn.Publish
		return needsLock && t.Participants[t.Participant(a.Agent)].Vote != hawser.VoteYes
	})
	return c.resultOrRefusal(t, nil, c.applyStep(t, votes.next, onlyStored, nil))
}

// expire aborts the transaction with the command's notes, if it is undecided and past its deadline.
func (s *SettleTxn) expire(c Txns) error {
	if !validTxn(s.ID) {
		return nil
	}
	t, err := c.Txn(s.ID)
	if err != nil || t == nil || !isAttempt(&t.TxnRecord, s.Attempt) {
		return err
	}
	if t.State.Decided() || c.State.Time < t.Deadline {
		return nil
	}
	next, actions, _, err := c.tryStep(t, txn.Expire{})
	if err != nil {
		return err
	}
	addNotes(&next, s.Notes)
	return c.applyStep(t, next, actions, nil)
}

// store stores the command's only vote, which leaves t undecided.
func (s *SettleTxn) store(c Txns, t *table.Txn, votes *checkedVotes) (table.Result, error) {
	if len(s.Votes) != 1 {
		return c.refuseTxn(t, table.Invalid("vote", "the votes do not decide the transaction"), nil)
	}
	a, err := c.Agent(votes.last.Agent)
	if err != nil {
		return table.Result{}, err
	}
	staged := &table.StagedVote{Txn: t.ID.ID}
	refusal, err := c.checkTurn(t, a)
	if err == nil && refusal == nil && len(votes.saves) > 0 {
		staged.Version, refusal, err = c.stage(t.ID, a, votes.saves[0], votes.last.Epoch)
	}
	if err != nil || refusal != nil {
		return c.refuseTxn(t, &VoteError{Agent: a.ID, Err: refusal}, err)
	}
	return c.resultOrRefusal(t, nil, c.applyStep(t, votes.next, votes.actions, staged))
}

// checkedVotes holds the valid votes of a command, and their effect.
type checkedVotes struct {
	// next and actions are the results of passing all votes to the transaction. last is the last vote.
	next    txn.Txn
	actions []txn.Action
	last    txn.Ballot
	// The remaining fields have one element for each vote with a state.
	agents   []*table.Agent
	epochs   []uint64
	saves    []*history.Save
	contents []history.Stored
}

// checkVotes checks the command's votes in the pending transaction t. It changes nothing.
func (s *SettleTxn) checkVotes(c Txns, t *table.Txn) (_ *checkedVotes, refusal, err error) {
	votes := &checkedVotes{next: t.Txn}
	for i := range s.Votes {
		v := &s.Votes[i]
		isInOrder := i == 0 || s.Votes[i-1].Participant < v.Participant
		if !v.isValid(&votes.next) || !isInOrder || (!v.Yes && len(s.Votes) > 1) {
			return nil, table.Invalid("vote", "invalid vote"), nil
		}
		if refusal, err := votes.add(c, v); err != nil || refusal != nil {
			return nil, &VoteError{Agent: t.Participants[v.Participant].Agent, Err: refusal}, err
		}
	}
	votes.contents, refusal, err = c.CheckContents("vote", votes.agents, votes.saves)
	if err != nil || refusal != nil {
		return nil, &VoteError{Err: refusal}, err
	}
	return votes, nil, nil
}

// add checks one vote, and passes it to the transaction.
func (votes *checkedVotes) add(c Txns, v *MemoryVote) (refusal, err error) {
	a, err := c.Agent(votes.next.Participants[v.Participant].Agent)
	if err != nil {
		return nil, err
	}
	ballot, save, refusal, err := v.check(c, a)
	if err != nil || refusal != nil {
		return refusal, err
	}
	next, actions, refusal, err := c.tryStep(&table.Txn{Txn: votes.next}, ballot)
	if err != nil || refusal != nil {
		return refusal, err
	}
	votes.next = next
	votes.actions = append(votes.actions, actions...)
	votes.last = ballot
	if save != nil {
		votes.agents = append(votes.agents, a)
		votes.epochs = append(votes.epochs, ballot.Epoch)
		votes.saves = append(votes.saves, save)
	}
	return nil, nil
}

// publish creates the versions of the votes, and records their numbers in t.
func (votes *checkedVotes) publish(c Txns, t *table.Txn) ([]table.Result, error) {
	results := make([]table.Result, len(votes.saves))
	for i, a := range votes.agents {
		a.WriteEpoch = votes.epochs[i]
		var err error
		if results[i], err = c.Commit(t.ID.ID, a, votes.saves[i], votes.contents[i]); err != nil {
			return nil, err
		}
		t.Versions[t.Participant(a.ID)] = results[i].Number
	}
	return results, nil
}

// reasonNotCounted explains a timeout at which every participant had voted yes at some time.
const reasonNotCounted = "the agent has voted yes, but that vote was withdrawn or came too late"

// addNotes describes in the aborted transaction t the participants that have no stored vote. It never makes all
// votes a yes, because clients take such an abort for the initiator's own, which is not transient.
func addNotes(t *txn.Txn, notes []Note) {
	haveAllAgreed := true
	for i, p := range t.Participants {
		isNoted := slices.ContainsFunc(notes, func(n Note) bool { return n.Participant == uint64(i) && n.HasAgreed })
		hasAgreed := p.Vote == hawser.VoteYes || (p.Vote == hawser.VoteNone && isNoted)
		haveAllAgreed = haveAllAgreed && hasAgreed
	}
	for _, n := range notes {
		if n.Participant >= uint64(len(t.Participants)) || len(n.Failure) > hawser.MaxReason {
			continue
		}
		switch p := &t.Participants[n.Participant]; {
		case p.Vote != hawser.VoteNone:
		case haveAllAgreed:
			p.Reason = reasonNotCounted
		case n.HasAgreed:
			p.Vote = hawser.VoteYes
			p.Quiet = true
			p.Reason = ""
		default:
			p.Reason = n.Failure
		}
	}
}
