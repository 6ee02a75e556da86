// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"strconv"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// MemoryVote is a vote in a [SettleTxn]. Its participant has nothing to do after the decision.
type MemoryVote struct {
	// Participant is the index of the agent in the transaction.
	Participant uint64
	Yes         bool
	// Reason explains a no vote.
	Reason string
	// Fence is the fencing token of the voter's claim. The value 0 requires that the agent has no owner.
	Fence uint64
	// Base is the version on which the vote rests. BaseHash is that version's hash, and may be zero if the
	// version existed when the agent voted.
	Base     uint64
	BaseHash hawser.Hash
	// State is the next state of a yes, or nil. Only the fields that describe the state and its writer count.
	State *history.Save
}

// minMemoryVote is the min encoded size of a [MemoryVote].
const minMemoryVote = 6

// Fields implements [table.Record].
func (v *MemoryVote) Fields(f *table.Fields) {
	hasHash := v.BaseHash != hawser.Hash{}
	table.Flags(f, &v.Yes, &hasHash)
	f.Uint(&v.Participant, &v.Fence, &v.Base)
	f.String(&v.Reason)
	if hasHash {
		f.Raw(v.BaseHash[:])
		f.Check(v.BaseHash != hawser.Hash{})
	}
	var state []byte // a save needs a length, because its content consumes the rest of the input
	if v.State != nil {
		state = table.Encode(nil, v.State)
	}
	f.Bytes(&state)
	if f.Decoding() && len(state) > 0 {
		v.State = new(history.Save)
		f.Check(table.Decode(state, v.State) == nil)
	}
}

// VoteError is the refusal of the votes in a [SettleTxn]. The transaction can still get other votes.
type VoteError struct {
	// Agent is the participant whose vote has failed a check. It is zero if a state cannot be stored.
	Agent hawser.AgentID
	Err   error
}

// Error implements error.
func (e *VoteError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *VoteError) Unwrap() error { return e.Err }

// isValid reports whether v is well formed, and belongs to a participant of t.
func (v *MemoryVote) isValid(t *txn.Txn) bool {
	return v.Participant < uint64(len(t.Participants)) && (v.Yes || v.State == nil)
}

// check checks the vote of agent a, also a no, because its base may never have committed. It returns the
// vote's next version, or nil.
func (v *MemoryVote) check(c Txns, a *table.Agent) (ballot txn.Ballot, save *history.Save, refusal, err error) {
	ballot = txn.Ballot{Agent: a.ID, Yes: v.Yes, Reason: v.Reason, Quiet: v.Yes}
	ballot.Epoch, refusal, err = c.Authorise("vote", a, claim.Authority{Fence: v.Fence, IfUnowned: v.Fence == 0})
	if err != nil || refusal != nil {
		return ballot, nil, refusal, err
	}
	if a.Locked || a.Open > 0 {
		return ballot, nil, hawser.Errorf(hawser.CodeTxnLocked, "vote", a.ID.String(), "the agent has not finished a transaction with a stored vote"), nil
	}
	head, refusal, err := v.checkBase(c, a)
	if err == nil && refusal == nil && v.Fence == 0 {
		refusal, err = v.checkServed(c, a, head)
	}
	if err != nil || refusal != nil || v.State == nil {
		return ballot, nil, refusal, err
	}
	ballot.Digest = v.State.SHA256
	save = v.saveAfter(a, head)
	return ballot, save, save.Check(), nil
}

// checkBase refuses a vote that does not rest on the agent's newest version. It returns that version, or nil.
func (v *MemoryVote) checkBase(c Txns, a *table.Agent) (head *table.VersionRecord, refusal, err error) {
	if a.Live != 0 {
		if head, err = c.Record(a.ID, a.Live); err != nil || head == nil {
			return nil, nil, table.DamagedOr(err, "record", a.ID, a.Live)
		}
	}
	hasHash := v.BaseHash == hawser.Hash{} || (head != nil && head.SHA == v.BaseHash)
	if a.Live == v.Base && hasHash {
		return head, nil, nil
	}
	res, err := c.Conflict(a, &v.Base)
	return nil, res.Err, err
}

// checkServed refuses a vote without a claim, unless the workers of a prefix vote for the agent. It also
// refuses a yes for a finished agent, because the commit would revive that agent.
func (v *MemoryVote) checkServed(c Txns, a *table.Agent, head *table.VersionRecord) (refusal, err error) {
	if head != nil && v.Yes && head.HasFinished() {
		return hawser.Errorf(hawser.CodeRefused, "vote", a.ID.String(), "the agent has finished"), nil
	}
	if head != nil {
		if prefix, err := (queue.Index{Tx: c.Tx}).VotingPrefix(a.ID, head); err != nil || prefix != "" {
			return nil, err
		}
	}
	return hawser.Errorf(hawser.CodeRefused, "vote", a.ID.String(), "the agent is not served, or is quarantined, so its vote needs a claim"), nil
}

// saveAfter returns the save that follows head, which is nil if agent a has no version.
func (v *MemoryVote) saveAfter(a *table.Agent, head *table.VersionRecord) *history.Save {
	s := v.State
	return &history.Save{
		Agent: a.ID, Request: history.Request{Nonce: s.Request.Nonce}, Expect: new(v.Base), Labels: labelsAfter(a, head),
		Instance: s.Instance, ContentType: s.ContentType, Schema: s.Schema,
		SHA256: s.SHA256, Size: s.Size, Base: s.Base, Content: s.Content,
	}
}

// schedulingLabels lists the labels that determine an agent's next step, which a commit keeps. It is part of
// [table.Level11] and must not change.
var schedulingLabels = [...]string{
	hawser.LabelQueue, hawser.LabelTopic, hawser.LabelWake, hawser.LabelListen, hawser.LabelLimit, hawser.LabelConcurrency, hawser.LabelRate,
	hawser.LabelRetries, "hawser.unfinished", "hawser.unfinished-message",
}

// labelsAfter returns the labels of the version that a commit creates after head, which may be nil.
func labelsAfter(a *table.Agent, head *table.VersionRecord) map[string]string {
	if head == nil {
		return map[string]string{table.LabelLastSave: strconv.FormatUint(a.Head, 10)}
	}
	labels := map[string]string{table.LabelLastSave: strconv.FormatUint(head.LastSave(), 10)}
	for _, key := range schedulingLabels {
		if value, ok := head.Labels[key]; ok {
			labels[key] = value
		}
	}
	return labels
}
