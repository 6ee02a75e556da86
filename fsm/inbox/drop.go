// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// DropMessage removes a message from an inbox without a save. It was added in [table.Level3]. A
// message that is not in the inbox is rejected with hawser.ErrMessageGone.
type DropMessage struct {
	Agent              hawser.AgentID
	Number, Generation uint64
	// Reason is recorded in the audit log.
	Reason string
	// Force drops the message although the agent has an owner, who may be handling it.
	Force bool
}

// Fields implements [table.Record].
func (d *DropMessage) Fields(f *table.Fields) {
	f.Agent(&d.Agent)
	f.Uint(&d.Number, &d.Generation)
	f.String(&d.Reason)
	f.Bool(&d.Force)
}

// Note implements [audit.Noted].
func (d *DropMessage) Note() *audit.Note {
	n := &audit.Note{Action: "drop message", Subject: d.Agent, Detail: fmt.Sprintf("message %d", d.Number)}
	if d.Reason != "" {
		n.Detail += ": " + d.Reason
	}
	return n
}

// Apply removes the message as a save would, and makes no version.
func (d *DropMessage) Apply(tx *table.Tx) (table.Result, error) {
	c := Inboxes{tx}
	if refusal, err := d.check(c); refusal != nil || err != nil {
		return c.RefuseOr(refusal, err)
	}
	c.Revise()
	if err := errors.Join(c.failQuestion(d.Agent, d.Number), c.noteDropped(d.Agent, d.Number)); err != nil {
		return table.Result{}, err
	}
	if err := c.consume(d.Agent, []uint64{d.Number}, 0); err != nil {
		return table.Result{}, err
	}
	return c.Result(), nil
}

func (d *DropMessage) check(c Inboxes) (refusal, err error) {
	const op = "drop message"
	refuse := func(code hawser.Code, format string, args ...any) error {
		return hawser.Errorf(code, op, d.Agent.String(), format, args...)
	}
	switch {
	case !table.ValidAgent(d.Agent):
		return table.Invalid(op, "invalid agent name"), nil
	case d.Generation != 0 && d.Generation != c.State.Generation:
		return table.WrongGeneration(op, d.Agent, d.Generation, c.State.Generation), nil
	}
	if refusal, err := c.checkConsume(d.Agent, []uint64{d.Number}); err != nil {
		return nil, err
	} else if refusal != nil {
		return refuse(hawser.CodeMessageGone, "message %d is not in the inbox", d.Number), nil
	}
	a, err := c.Agent(d.Agent)
	if err != nil {
		return nil, err
	}
	owner, err := claim.Claims{Tx: c.Tx}.Owner(a)
	if err != nil || owner == nil || d.Force {
		return nil, err
	}
	return refuse(hawser.CodeBusy, "%q owns the agent and may be handling the message; stop the owner, or force the drop", owner.Instance), nil
}
