// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// Note records something that happened to an agent outside the state machine. It only emits an
// event.
type Note struct {
	Agent hawser.AgentID
	// Kind is one of the RUNTIME kinds.
	Kind hawser.EventKind
	// Number is the version concerned, or 0.
	Number           uint64
	Instance, Reason string
	Generation       uint64
}

// Fields implements [table.Record].
func (n *Note) Fields(f *table.Fields) {
	f.Agent(&n.Agent)
	f.Byte((*byte)(&n.Kind))
	f.Uint(&n.Number)
	f.String(&n.Instance, &n.Reason)
	f.Uint(&n.Generation)
}

// Apply emits the event. It validates the fields first, then the generation.
func (n *Note) Apply(tx *table.Tx) (table.Result, error) {
	switch {
	case !table.ValidAgent(n.Agent) || len(n.Instance) > table.MaxKeyPart || len(n.Reason) > claim.MaxReason:
		return tx.Refuse(table.Invalid("note", "the agent's name, the instance or the reason is not valid"))
	case n.Kind != hawser.EventRuntimeStateBad && n.Kind != hawser.EventRuntimeRecovery:
		return tx.Refuse(table.Invalid("note", "its kind is not one of the runtime's"))
	}
	if g := n.Generation; g != 0 && g != tx.State.Generation {
		return tx.Refuse(table.WrongGeneration("note", n.Agent, g, tx.State.Generation))
	}
	tx.Revise()
	tx.Emit(hawser.Event{Kind: n.Kind, Name: n.Agent, Number: n.Number, Instance: n.Instance, Reason: n.Reason})
	return tx.Result(), nil
}
