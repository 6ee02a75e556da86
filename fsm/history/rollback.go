// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// Rollback appends a copy of an older version of the same agent. Its cost does not depend on the
// size of the state.
type Rollback struct {
	Agent   hawser.AgentID
	Request Request
	// Expect is the required number of the head version. If it is nil, the rollback is
	// unconditional.
	Expect *uint64
	// Number is the version to return to.
	Number   uint64
	Instance string
	// Fence is the token of the writer's claim, or 0. Alternatively, Force ends any existing claim.
	Fence uint64
	Force bool
}

// Fields implements [table.Record].
func (r *Rollback) Fields(f *table.Fields) {
	f.Agent(&r.Agent)
	r.Request.Fields(f)
	f.Optional(&r.Expect)
	f.Uint(&r.Number)
	f.String(&r.Instance)
	f.Uint(&r.Fence)
	f.Bool(&r.Force)
}

// Traits implements fsm.Treated.
func (r *Rollback) Traits() table.Traits {
	t := table.Traits{Write: "rollback", Instance: r.Instance}
	if r.Force {
		t.Forces = &r.Agent
	}
	return t
}

// Note implements [audit.Noted].
func (r *Rollback) Note() *audit.Note {
	n := &audit.Note{Action: "roll back", Subject: r.Agent, Detail: fmt.Sprintf("to version %d", r.Number)}
	if r.Force {
		n.Detail += ", by force"
	}
	return n
}

// Apply appends a version that refers to the content of an older one. It checks, in this order:
// fields, generation, retry, request expiry, fence, condition, and the older version.
func (r *Rollback) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(r.Agent) || r.Number == 0 {
		return c.Refuse(table.Invalid("rollback", "no version specified"))
	}
	same := func(rec *table.VersionRecord) bool { return rec.Origin.Number == r.Number }
	a, res, done, err := c.begin(r.Agent, hawser.RequestRollback, r.Request, claim.Authority{Fence: r.Fence, Force: r.Force}, r.Expect, same)
	if done {
		return res, err
	}
	if refusal, err := quota.Check(c.Tx, "rollback", quota.Growth{Agent: a}); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	rec, refusal, err := c.RollbackVersion(r.Agent, r.Number)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	rec.Kind, rec.Nonce, rec.Expect, rec.Instance = hawser.RequestRollback, r.Request.Nonce, r.Expect, r.Instance
	res, err = c.AddVersion(a, rec, r.Force)
	if err != nil {
		return table.Result{}, err
	}
	return res, c.RecordRollback(a, res.Number, r.Number)
}

// RollbackVersion returns the record of the version that rolls an agent back to its version number. From
// [table.Level11] on, it has that version's tags and order, and lists the agent's other tags as lost.
func (c Histories) RollbackVersion(id hawser.AgentID, number uint64) (rec *table.VersionRecord, refusal, err error) {
	rec, refusal, err = c.copyVersion(id, number)
	if rec == nil || c.State.Level < table.Level11 {
		return rec, refusal, err
	}
	origin, err := c.Record(id, rec.Origin.Number)
	if err != nil || origin == nil {
		return nil, nil, table.DamagedOr(err, "record", id, number)
	}
	rec.Tags = origin.Tags.RestoredOver(rec.Tags)
	return rec, nil, nil
}

// RecordRollback notifies the effect journal, the running step and the transaction log that the agent's
// version made is a copy of its version to.
func (c Histories) RecordRollback(a *table.Agent, made, to uint64) error {
	if err := c.Journals.Rewind(a, made, to); err != nil {
		return err
	}
	if err := c.Steps.ForgetUndone(a, to); err != nil {
		return err
	}
	return txnlog.RecordRollback(c.Tx, a.ID, made, to)
}
