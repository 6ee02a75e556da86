// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/txn"
)

// VoteTxn is the vote of a participant. The last yes commits the transaction,
// unless it is manual; a no aborts it.
type VoteTxn struct {
	ID    hawser.TxnID
	Agent hawser.AgentID
	Yes   bool
	// Fence is the fencing token of the voter's claim, or 0 if the voter has no claim.
	Fence uint64
	// Reason explains a no vote.
	Reason string
	// Quiet indicates that the participant has nothing to do after the decision, so its vote also
	// counts as its acknowledgement.
	Quiet bool
	// State becomes the agent's next version if the transaction commits. If State is nil, the agent
	// is unchanged. State.Expect is the head that the state is based on. State.Fence, State.Force
	// and most of State.Request are ignored.
	State      *history.Save
	Generation uint64
	// Attempt is hawser.TxnInfo.Attempt, or 0 for the transaction that has the ID now. It needs
	// [table.Level7].
	Attempt uint64
}

// Fields implements [table.Record].
func (v *VoteTxn) Fields(f *table.Fields) {
	f.Txn(&v.ID)
	f.Agent(&v.Agent)
	f.Bool(&v.Yes)
	f.Uint(&v.Fence)
	f.String(&v.Reason)
	flagAndAttempt(f, &v.Quiet, &v.Attempt)
	f.Uint(&v.Generation)
	if table.Some(f, &v.State) {
		v.State.Fields(f)
	}
}

// FieldLevel returns the feature level of the newest field that is set. The vote's state counts if it
// uses a field of [table.Level4] or later, which older nodes could not decode.
func (v *VoteTxn) FieldLevel() uint32 {
	level := level7If(v.Attempt != 0)
	if v.State != nil && v.State.FieldLevel() >= table.Level4 {
		level = max(level, v.State.FieldLevel())
	}
	return level
}

// Traits implements fsm.Treated.
func (v *VoteTxn) Traits() table.Traits {
	t := table.Traits{Write: "vote", Joins: &v.ID}
	if v.State != nil { // votes that stage nothing are accepted even if the disks are full
		t.Bytes, t.Grows = len(v.State.Content.Data), true
	}
	return t
}

func (v *VoteTxn) check() error {
	switch {
	case !validTxn(v.ID) || !table.ValidAgent(v.Agent):
		return table.Invalid("vote", "invalid transaction id or agent name")
	case !v.Yes && v.State != nil:
		return table.Invalid("vote", "a no vote cannot have a state")
	case v.State == nil:
		return nil
	case len(v.State.Effects) > 0:
		return table.Invalid("vote", "a vote cannot finish effects; use a save")
	case v.State.Agent != v.Agent || v.State.Expect == nil:
		return table.Invalid("vote", "the staged state belongs to another agent, or has no expected version")
	case len(v.State.Consume) > 0 || len(v.State.Emit) > 0:
		return table.Invalid("vote", "a vote cannot consume or send messages")
	}
	return v.State.Check()
}

func (v *VoteTxn) ballot() txn.Ballot {
	_, epoch := hawser.SplitToken(v.Fence)
	b := txn.Ballot{Agent: v.Agent, Yes: v.Yes, Epoch: epoch, Reason: v.Reason, Quiet: v.Quiet}
	if v.State != nil {
		b.Digest = v.State.SHA256
	}
	return b
}

// Apply records a vote. It checks, in this order: fields, generation, that the transaction exists,
// deadline, retry, fence, turn, condition, that the transaction is pending, limits, parts, base and
// chain.
func (v *VoteTxn) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := v.check(); err != nil {
		return c.Refuse(err)
	}
	t, refusal, err := c.knownTxn("vote", v.ID, v.Generation, v.Attempt)
	if err != nil || refusal != nil {
		return c.resultOrRefusal(t, refusal, err)
	}
	ballot := v.ballot()
	if t.Repeats(ballot) {
		res := c.txnResult(t)
		res.Repeated = true
		return res, nil
	}
	a, err := c.Agent(v.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if refusal, err := c.checkVote(v, t, a); err != nil || refusal != nil {
		return c.refuseTxn(t, refusal, err)
	}
	if err := c.abortIfRedone(t); err != nil {
		return table.Result{}, err
	}
	// The deadline was checked above, so a rejected vote cannot abort the transaction, and there
	// are no actions to perform for it.
	next, actions, refusal, err := c.tryStep(t, ballot)
	if err != nil || refusal != nil {
		return c.refuseTxn(t, refusal, err)
	}
	staged := &table.StagedVote{Txn: v.ID.ID}
	if v.State != nil {
		if staged.Version, refusal, err = c.stage(v.ID, a, v.State, ballot.Epoch); err != nil || refusal != nil {
			return c.refuseTxn(t, refusal, err)
		}
	}
	if err := c.applyStep(t, next, actions, staged); err != nil {
		return table.Result{}, err
	}
	res := c.txnResult(t)
	if staged.Version != nil {
		res.Chain, err = c.ChainOf(staged.Version)
	}
	return res, err
}

// refuseTxn returns a refusal together with the state of t.
func (c Txns) refuseTxn(t *table.Txn, refusal, err error) (table.Result, error) {
	if err != nil {
		return table.Result{}, err
	}
	res := c.txnResult(t)
	res.Err = refusal
	return res, nil
}

// checkVote checks, in this order, the vote's fence, that the transaction is first in the agent's
// queue, and that the vote is based on the agent's newest version.
func (c Txns) checkVote(v *VoteTxn, t *table.Txn, a *table.Agent) (refusal, err error) {
	if t.Participant(v.Agent) < 0 {
		return hawser.Errorf(hawser.CodeInvalid, "vote", v.ID.String(), "agent %q is not a participant", v.Agent), nil
	}
	if _, refusal, err = c.Authorise("vote", a, claim.Authority{Fence: v.Fence}); err != nil || refusal != nil {
		return refusal, err
	}
	if t.State != hawser.TxnPending {
		return nil, nil // skip the remaining checks, because txn.Step rejects a vote in a transaction that is no longer pending
	}
	if v.Yes { // a no vote need not wait for its turn
		if refusal, err := c.checkTurn(t, a); err != nil || refusal != nil {
			return refusal, err
		}
	}
	if v.State == nil || *v.State.Expect == a.Live {
		return nil, nil
	}
	res, err := c.Conflict(a, v.State.Expect)
	return res.Err, err
}

// checkTurn refuses to store a yes unless t is first in the agent's queue.
func (c Txns) checkTurn(t *table.Txn, a *table.Agent) (refusal, err error) {
	if a.Turn == t.BegunRev {
		return nil, nil
	}
	first, err := c.turnOf(a)
	if err != nil {
		return nil, err
	}
	return &hawser.TxnLockedError{Agent: a.ID, Txn: first.ID, Deadline: table.Unix(first.Deadline)}, nil
}

// stage stores the state that a yes vote carries. Only the vote refers to the stored keyframe or
// delta.
func (c Txns) stage(id hawser.TxnID, a *table.Agent, state *history.Save, epoch uint64) (rec *table.VersionRecord, refusal, err error) {
	tally, err := c.counters(id.Namespace)
	if err != nil {
		return nil, nil, err
	}
	content, refusal, err := c.Staged(state.Content)
	if err != nil || refusal != nil {
		return nil, refusal, err
	}
	if tally.staged+content.Bytes > maxVotes {
		return nil, hawser.Errorf(hawser.CodeOverloaded, "vote", id.String(), "pending votes in the namespace have staged %d bytes; retry later", tally.staged), nil
	}
	if rec, refusal, err = state.StoreContent(c.Histories, a, content); err != nil || refusal != nil {
		return nil, refusal, err
	}
	rec.Kind, rec.Epoch, rec.Txn = hawser.RequestTxn, epoch, id.ID
	rec.Number, rec.State, rec.Parent = a.Head+1, hawser.VersionLive, a.Live
	return rec, nil, nil
}

// lock stores a yes vote and blocks other writes to the agent.
func (c Txns) lock(t *table.Txn, id hawser.AgentID, vote *table.StagedVote) error {
	a, err := c.Agent(id)
	if err != nil {
		return err
	}
	if a.Locked || vote == nil {
		return table.DamagedKey("lock", id, 0)
	}
	a.Locked, a.Changed = true, true
	queue.TouchParticipant(c.Tx, a)
	c.Put(table.StagedKey(id), table.Encode(nil, vote))
	if vote.Version == nil {
		return nil
	}
	return c.addToCounters(t.ID.Namespace, 0, int64(vote.Version.Stored))
}

// unlock unlocks an agent and returns its staged version.
func (c Txns) unlock(t *table.Txn, id hawser.AgentID) (*table.Agent, *table.VersionRecord, error) {
	a, err := c.Agent(id)
	if err != nil {
		return nil, nil, err
	}
	staged, err := c.StagedBy(id)
	if err != nil {
		return nil, nil, err
	}
	if !a.Locked || staged.Txn != t.ID.ID {
		return nil, nil, table.DamagedKey("lock", id, 0)
	}
	a.Locked, a.Changed = false, true
	c.Drop(table.StagedKey(id))
	if staged.Version != nil {
		err = c.addToCounters(t.ID.Namespace, 0, -int64(staged.Version.Stored))
	}
	return a, staged.Version, err
}

// publish makes an agent's staged version its head.
func (c Txns) publish(t *table.Txn, id hawser.AgentID) error {
	a, rec, err := c.unlock(t, id)
	if err != nil || rec == nil {
		return err
	}
	if rec.Number != a.Head+1 || rec.Parent != a.Live {
		return table.Damaged(fmt.Sprintf("version that agent %q has staged", id), table.ErrMalformed)
	}
	a.WriteEpoch = rec.Epoch
	t.Versions[t.Participant(id)] = rec.Number
	c.NoteContent(rec)
	_, err = c.AddVersion(a, rec, false)
	return err
}

// discard drops an agent's staged version.
func (c Txns) discard(t *table.Txn, id hawser.AgentID) error {
	_, rec, err := c.unlock(t, id)
	if err != nil || rec == nil {
		return err
	}
	return c.Release(rec)
}
