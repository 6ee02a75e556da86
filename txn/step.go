// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
)

// Input is an event applied to a transaction: a [Ballot], [Failure], [Decide], [Expire],
// [Acknowledge] or [Resolve].
type Input interface {
	apply(t *Txn, at int64) ([]Action, error)
}

// Ballot is a participant's vote. A second vote that differs from the first only in Reason or Quiet
// counts as a retry, and the first vote's values apply. The caller must have checked that the voter
// owns the agent, that the transaction is first in the agent's queue, and that the staged state is
// based on the agent's head.
type Ballot struct {
	Agent hawser.AgentID
	Yes   bool
	// Epoch is the owner's epoch, or 0 for an unclaimed agent.
	Epoch uint64
	// Digest identifies the staged content. A retried vote has the same digest.
	Digest hawser.Hash
	// Reason explains a no vote.
	Reason string
	// Quiet indicates that the participant has nothing to do after the decision; see [Participant].
	Quiet bool
}

// Failure reports why a participant cannot vote yet. It is ignored after the vote or the decision.
type Failure struct {
	Agent  hawser.AgentID
	Reason string
}

// Decide is the initiator's decision, or an operator's abort.
type Decide struct {
	Commit bool
	// Reason is required for an abort.
	Reason string
}

// Expire aborts a transaction at or past its deadline. Before the deadline it does nothing.
type Expire struct{}

// Acknowledge reports that a participant has carried out the decision; Committed is the decision
// that it acted on. The caller must have checked that the sender owns the agent.
type Acknowledge struct {
	Agent     hawser.AgentID
	Committed bool
}

// Resolve acknowledges the decision on behalf of a participant that is gone.
type Resolve struct {
	Agent  hawser.AgentID
	Reason string
}

// Action is a side effect that the caller must perform in the same command.
type Action struct {
	Kind ActionKind
	// Agent is the participant that the action applies to. It is zero for an action on the whole
	// transaction.
	Agent hawser.AgentID
}

// ActionKind is the type of an [Action].
type ActionKind uint8

const (
	// Lock stages the vote's content and blocks other writes to the agent.
	Lock ActionKind = iota + 1
	// Publish makes the staged content the agent's next version and unlocks the agent.
	Publish
	// Discard drops the staged content and unlocks the agent.
	Discard
	// Leave removes the transaction from the agent's queue, so that the next one can proceed.
	Leave
	// Announce notifies watchers of the state change.
	Announce
	// Finish marks the transaction as done: all participants have acknowledged.
	Finish
)

var actionNames = [...]string{Lock: "lock", Publish: "publish", Discard: "discard", Leave: "leave", Announce: "announce", Finish: "finish"}

// String returns the name of the kind.
func (k ActionKind) String() string {
	if k > 0 && int(k) < len(actionNames) {
		return actionNames[k]
	}
	return fmt.Sprintf("action %d", uint8(k))
}

// Step applies an input at time at, and returns the new transaction and the actions that the caller
// must perform. A rejected input returns a *hawser.Error. Any other error is a broken invariant,
// after which the caller must not continue. The returned transaction and actions apply even if the
// input is rejected, because any input at or past the deadline first aborts an undecided
// transaction.
//
// Repeating an accepted input changes nothing and is not an error.
func Step(t Txn, in Input, at int64) (Txn, []Action, error) {
	if err := t.Check(); err != nil {
		return t, nil, fmt.Errorf("transaction %s before %T: %w", t.ID, in, err)
	}
	before := t
	t.Participants = slices.Clone(t.Participants)
	var actions []Action
	if !t.State.Decided() && at >= t.Deadline {
		actions = t.abort("its deadline has passed", at)
	}
	more, refused := in.apply(&t, at)
	wasDone := before.Done()
	if actions = append(actions, more...); t.Done() && !wasDone {
		actions = append(actions, Action{Kind: Finish})
	}
	err := t.Check()
	if err == nil {
		err = t.checkTransition(&before)
	}
	if err != nil {
		return before, nil, fmt.Errorf("transaction %s after %T: %w", t.ID, in, err)
	}
	return t, actions, refused
}

// Repeats reports whether b repeats a vote that was already accepted.
func (t *Txn) Repeats(b Ballot) bool {
	i := t.Participant(b.Agent)
	if i < 0 {
		return false
	}
	p, vote := &t.Participants[i], hawser.VoteNo
	if b.Yes {
		vote = hawser.VoteYes
	}
	return p.Vote == vote && p.Epoch == b.Epoch && p.Digest == b.Digest
}

func (b Ballot) apply(t *Txn, at int64) ([]Action, error) {
	i := t.Participant(b.Agent)
	if i < 0 {
		return nil, t.refuse(hawser.CodeInvalid, "vote", "agent %q is not a participant", b.Agent)
	}
	vote := hawser.VoteNo
	if b.Yes {
		vote = hawser.VoteYes
	}
	p := &t.Participants[i]
	switch {
	case t.Repeats(b):
		return nil, nil
	case p.Vote != hawser.VoteNone:
		return nil, t.refuse(hawser.CodeRefused, "vote", "agent %q has already voted %s in epoch %d, and this vote differs", b.Agent, p.Vote, p.Epoch)
	case t.State != hawser.TxnPending:
		return nil, t.refuse(hawser.CodeRefused, "vote", "the transaction is %s%s", t.State, reasonSuffix(t.Reason))
	case len(b.Reason) > maxReason:
		return nil, t.refuse(hawser.CodeInvalid, "vote", "the reason is longer than %d bytes", maxReason)
	}
	p.Vote, p.Epoch, p.Digest, p.Quiet = vote, b.Epoch, b.Digest, b.Quiet
	p.Reason = ""
	if !b.Yes {
		p.Reason = b.Reason
		// Avoid %q: its escaping depends on the Go release, and this text is replicated.
		return t.abort(`"`+b.Agent.Name+VotedNo+reasonSuffix(b.Reason), at), nil
	}
	actions := []Action{{Lock, b.Agent}}
	for i := range t.Participants {
		if t.Participants[i].Vote != hawser.VoteYes {
			return actions, nil
		}
	}
	if t.Manual {
		t.State = hawser.TxnPrepared
		return append(actions, Action{Kind: Announce}), nil
	}
	return append(actions, t.commit(at)...), nil
}

func (f Failure) apply(t *Txn, _ int64) ([]Action, error) { //nolint:unparam // implements Input
	const op = "report failure"
	i := t.Participant(f.Agent)
	switch {
	case i < 0:
		return nil, t.refuse(hawser.CodeInvalid, op, "agent %q is not a participant", f.Agent)
	case f.Reason == "" || len(f.Reason) > maxReason:
		return nil, t.refuse(hawser.CodeInvalid, op, "a reason of 1 to %d bytes is required", maxReason)
	}
	if p := &t.Participants[i]; t.State == hawser.TxnPending && p.Vote == hawser.VoteNone {
		p.Reason = f.Reason
	}
	return nil, nil
}

func (d Decide) apply(t *Txn, at int64) ([]Action, error) {
	switch {
	case !d.Commit && (d.Reason == "" || len(d.Reason) > maxReason):
		return nil, t.refuse(hawser.CodeInvalid, "abort", "a reason of 1 to %d bytes is required", maxReason)
	case d.Commit && t.State == hawser.TxnCommitted, !d.Commit && t.State == hawser.TxnAborted:
		return nil, nil // the request is a retry, or the transaction already has the requested outcome
	case d.Commit && t.State == hawser.TxnPrepared:
		return t.commit(at), nil
	case d.Commit:
		return nil, t.refuse(hawser.CodeRefused, "commit", "the transaction is %s%s", t.State, reasonSuffix(t.Reason))
	case t.State == hawser.TxnCommitted:
		return nil, t.refuse(hawser.CodeRefused, "abort", "the transaction is already committed")
	}
	return t.abort(d.Reason, at), nil
}

func (Expire) apply(*Txn, int64) ([]Action, error) { return nil, nil } // Step has already checked the deadline

func (a Acknowledge) apply(t *Txn, _ int64) ([]Action, error) { //nolint:unparam // implements Input
	if t.Participant(a.Agent) >= 0 && t.State.Decided() && a.Committed != (t.State == hawser.TxnCommitted) {
		return nil, t.refuse(hawser.CodeRefused, "acknowledge", "the transaction is %s, but %q acknowledged the opposite outcome", t.State, a.Agent.Name)
	}
	return nil, t.acknowledge("acknowledge", a.Agent, "")
}

func (r Resolve) apply(t *Txn, _ int64) ([]Action, error) { //nolint:unparam // implements Input
	if r.Reason == "" || len(r.Reason) > maxReason {
		return nil, t.refuse(hawser.CodeInvalid, "resolve", "a reason of 1 to %d bytes is required", maxReason)
	}
	return nil, t.acknowledge("resolve", r.Agent, r.Reason)
}

// acknowledge records a participant's acknowledgement. A non-empty reason means that an operator
// resolved the participant.
func (t *Txn) acknowledge(op string, agent hawser.AgentID, reason string) error {
	i := t.Participant(agent)
	switch {
	case i < 0:
		return t.refuse(hawser.CodeInvalid, op, "agent %q is not a participant", agent)
	case !t.State.Decided():
		return t.refuse(hawser.CodeRefused, op, "the transaction is %s and has no decision yet", t.State)
	}
	p := &t.Participants[i]
	if !p.Acknowledged && reason != "" {
		p.Resolved, p.Reason = true, reason
	}
	p.Acknowledged = true
	return nil
}

// commit commits the transaction and returns the actions that publish all staged contents.
func (t *Txn) commit(at int64) (actions []Action) {
	t.State, t.Decided = hawser.TxnCommitted, at
	for i := range t.Participants {
		p := &t.Participants[i]
		p.Acknowledged = p.Quiet
		actions = append(actions, Action{Publish, p.Agent}, Action{Leave, p.Agent})
	}
	return append(actions, Action{Kind: Announce})
}

// VotedNo is part of the abort reason after a no vote. The reason begins with a double quote, the
// agent's name and VotedNo.
const VotedNo = `" voted no`

// abort aborts the transaction. Participants that have not voted yes need not acknowledge. If a
// participant later finds prepared work whose transaction is missing or aborted, it undoes the work
// (presumed abort).
func (t *Txn) abort(reason string, at int64) (actions []Action) {
	t.State, t.Decided, t.Reason = hawser.TxnAborted, at, reason
	for i := range t.Participants {
		p := &t.Participants[i]
		p.Acknowledged = p.Vote != hawser.VoteYes || p.Quiet
		if p.Vote == hawser.VoteYes {
			actions = append(actions, Action{Discard, p.Agent})
		}
		actions = append(actions, Action{Leave, p.Agent})
	}
	return append(actions, Action{Kind: Announce})
}

func (t *Txn) refuse(code hawser.Code, op, format string, args ...any) error {
	return hawser.Errorf(code, op, t.ID.String(), format, args...)
}

func reasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}
