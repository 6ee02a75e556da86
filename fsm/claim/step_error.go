// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// ReportStepError records the error of an owner's step as the agent's [table.LastError]. It does not change
// the revision, and emits no event.
type ReportStepError struct {
	Agent hawser.AgentID
	Fence uint64
	Text  string
}

// Fields implements [table.Record].
func (r *ReportStepError) Fields(f *table.Fields) {
	f.Agent(&r.Agent)
	f.Uint(&r.Fence)
	f.String(&r.Text)
}

// Apply records the error. It checks the fields first, then the fence.
func (r *ReportStepError) Apply(tx *table.Tx) (table.Result, error) {
	const op = "report step error"
	if !table.ValidAgent(r.Agent) || r.Fence == 0 || r.Text == "" || len(r.Text) > hawser.MaxProblem {
		return tx.Refuse(table.Invalid(op, "invalid agent name, fence or text"))
	}
	c := Claims{tx}
	a, err := c.Agent(r.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if _, refusal, err := c.Authorise(op, a, Authority{Fence: r.Fence}); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	owner, err := c.Owner(a)
	if err != nil || owner == nil {
		return c.RefuseOr(&hawser.FencedError{Agent: a.ID, Epoch: a.Epoch}, err)
	}
	since := c.State.Time
	if !a.LastError.IsZero() {
		since = a.LastError.Since
	}
	a.LastError = table.LastError{Text: r.Text, Instance: owner.Instance, Since: since, At: c.State.Time, Epoch: owner.Number, IsQueued: a.Indexed}
	a.Changed = true
	return c.Result(), nil
}
