// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
)

// These limits must not change, because replicas of different versions must reject the same inputs.
// All times are state machine time, in Unix nanoseconds.
const (
	maxParticipants = 64
	maxTimeout      = int64(600e9)
	maxReason       = 256
)

// Txn is the state of a transaction. It is used as a value: [Step] returns a new Txn and does not
// modify its argument.
type Txn struct {
	ID hawser.TxnID
	// Manual disables the automatic commit when all participants have voted yes. The initiator then
	// decides.
	Manual bool
	// Begun is the start time, and always precedes Deadline. Any input at or after Deadline aborts
	// an undecided transaction.
	Begun, Deadline int64
	State           hawser.TxnState
	// Decided is the time of the commit or abort, or 0 while undecided.
	Decided int64
	// Reason explains the abort. It is empty unless the transaction was aborted.
	Reason string
	// Participants lists 1 to 64 distinct agents, in the initiator's order.
	Participants []Participant
}

// Participant is an agent of a transaction.
type Participant struct {
	Agent hawser.AgentID
	// Vote is the participant's vote, which cannot change once it is cast.
	Vote hawser.Vote
	// Epoch is the epoch under which the participant voted, or 0.
	Epoch uint64
	// Digest identifies the content of the vote.
	Digest hawser.Hash
	// Reason explains a no vote, or holds the reason given to [Resolve]. Before the vote, it holds the
	// last [Failure].
	Reason string
	// Quiet indicates that the participant has nothing to do after the decision, so its vote also
	// counts as its acknowledgement.
	Quiet bool
	// Acknowledged indicates that the participant has carried out the decision. If Resolved is also
	// set, an operator acknowledged on its behalf.
	Acknowledged, Resolved bool
}

// Begin returns a new transaction. Errors match hawser.ErrInvalid or, at or past the deadline,
// hawser.ErrRequestExpired.
func Begin(id hawser.TxnID, agents []hawser.AgentID, manual bool, deadline, now int64) (Txn, error) {
	t := Txn{ID: id, Manual: manual, Begun: now, Deadline: deadline, State: hawser.TxnPending}
	refuse := func(code hawser.Code, format string, args ...any) (Txn, error) {
		return Txn{}, hawser.Errorf(code, "begin transaction", t.ID.String(), format, args...)
	}
	switch n := len(agents); {
	case n == 0:
		return refuse(hawser.CodeInvalid, "the transaction has no participants")
	case n > maxParticipants:
		return refuse(hawser.CodeInvalid, "%d participants, the limit is %d", n, maxParticipants)
	case now >= deadline:
		return refuse(hawser.CodeRequestExpired, "the deadline has passed; this request did not begin the transaction")
	case deadline-now > maxTimeout:
		return refuse(hawser.CodeInvalid, "the deadline is more than 10 minutes in the future")
	}
	seen := make(map[hawser.AgentID]bool, len(agents)) // the map is never iterated, so Begin stays deterministic
	for _, a := range agents {
		if seen[a] {
			return refuse(hawser.CodeInvalid, "agent %q is listed twice", a)
		}
		if a.Namespace != id.Namespace {
			return refuse(hawser.CodeInvalid, "agent %q is in another namespace", a)
		}
		seen[a] = true
		t.Participants = append(t.Participants, Participant{Agent: a})
	}
	return t, t.Check()
}

// Done reports whether the transaction is decided and every participant has acknowledged.
func (t *Txn) Done() bool {
	for i := range t.Participants {
		if !t.Participants[i].Acknowledged {
			return false
		}
	}
	return t.State.Decided()
}

// Kept reports whether the transaction must be kept until it is explicitly removed. That is the
// case if it committed and an operator acknowledged the decision on behalf of a participant,
// because that participant may not have done its part.
func (t *Txn) Kept() bool {
	if t.State != hawser.TxnCommitted {
		return false
	}
	for i := range t.Participants {
		if t.Participants[i].Resolved {
			return true
		}
	}
	return false
}

// Participant returns the index of agent in t.Participants, or -1.
func (t *Txn) Participant(agent hawser.AgentID) int {
	for i := range t.Participants {
		if t.Participants[i].Agent == agent {
			return i
		}
	}
	return -1
}

// Check returns an error if t violates an invariant. [Step] checks both its argument and its
// result.
func (t *Txn) Check() error {
	votes := [3]int{}
	acknowledged, resolved := 0, 0
	for i := range t.Participants {
		p := &t.Participants[i]
		if p.Vote > hawser.VoteNo {
			return errors.New("a vote is neither yes nor no")
		}
		votes[p.Vote]++
		if p.Acknowledged {
			acknowledged++
		}
		if p.Resolved {
			resolved++
		}
		if p.Resolved && !p.Acknowledged {
			return errors.New("a participant is resolved and has not acknowledged")
		}
		if p.Vote == hawser.VoteNone && (p.Epoch != 0 || p.Quiet || p.Digest != hawser.Hash{}) {
			return errors.New("a participant that has not voted has a vote's content")
		}
		if t.Participant(p.Agent) != i {
			return errors.New("an agent takes part twice")
		}
	}
	n := len(t.Participants)
	switch {
	case n == 0 || n > maxParticipants:
		return fmt.Errorf("%d participants", n)
	case t.Begun >= t.Deadline || t.Deadline-t.Begun > maxTimeout:
		return errors.New("the deadline does not fit the beginning")
	case (t.State == hawser.TxnAborted) != (t.Reason != ""):
		return errors.New("it has a reason and was not aborted, or none and was")
	case !t.State.Decided() && t.Decided != 0:
		return errors.New("it has a time of the decision and none")
	case t.State.Decided() && t.Decided < t.Begun:
		return errors.New("it was decided before it was begun")
	}
	switch t.State {
	case hawser.TxnPending:
		if votes[hawser.VoteNo] > 0 || votes[hawser.VoteYes] == n {
			return errors.New("the votes decide it, and it is pending")
		}
	case hawser.TxnPrepared:
		if votes[hawser.VoteYes] != n || !t.Manual {
			return errors.New("it is prepared without all votes, or decides itself")
		}
	case hawser.TxnCommitted:
		if votes[hawser.VoteYes] != n {
			return errors.New("it is committed without all votes")
		}
		if t.Decided >= t.Deadline {
			return errors.New("it is committed at or past its deadline")
		}
	case hawser.TxnAborted:
		for i := range t.Participants {
			if p := &t.Participants[i]; p.Vote != hawser.VoteYes && !p.Acknowledged {
				return errors.New("it is aborted and waits for one that holds nothing")
			}
		}
	default:
		return fmt.Errorf("state %d", t.State)
	}
	if !t.State.Decided() && acknowledged > 0 {
		return errors.New("a decision is acknowledged that was not made")
	}
	return nil
}

// checkTransition returns an error unless t is a valid successor of before. Decisions, votes and
// acknowledgements must never change.
func (t *Txn) checkTransition(before *Txn) error {
	if t.ID != before.ID || t.Manual != before.Manual || t.Begun != before.Begun || t.Deadline != before.Deadline || len(t.Participants) != len(before.Participants) {
		return errors.New("what was fixed at the beginning changed")
	}
	if before.State.Decided() && (t.State != before.State || t.Reason != before.Reason || t.Decided != before.Decided) {
		return errors.New("a decision changed")
	}
	if before.State == hawser.TxnPrepared && t.State == hawser.TxnPending {
		return errors.New("a prepared transaction became pending")
	}
	for i := range t.Participants {
		p, q := &t.Participants[i], &before.Participants[i]
		switch {
		case p.Agent != q.Agent:
			return errors.New("a participant changed")
		case q.Vote != hawser.VoteNone && (p.Vote != q.Vote || p.Epoch != q.Epoch || p.Digest != q.Digest || p.Quiet != q.Quiet):
			return errors.New("a vote changed")
		case q.Vote == hawser.VoteNone && p.Vote != hawser.VoteNone && before.State != hawser.TxnPending:
			return errors.New("a vote was taken after the votes were counted")
		case q.Acknowledged && (!p.Acknowledged || p.Resolved != q.Resolved):
			return errors.New("an acknowledgement was taken back")
		}
	}
	return nil
}
