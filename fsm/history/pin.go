// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// Pin protects a version from [Prune], or removes that protection. It is idempotent.
type Pin struct {
	Agent  hawser.AgentID
	Number uint64
	Pinned bool
}

// Fields implements [table.Record].
func (p *Pin) Fields(f *table.Fields) {
	f.Agent(&p.Agent)
	f.Uint(&p.Number)
	f.Bool(&p.Pinned)
}

// Note implements [audit.Noted].
func (p *Pin) Note() *audit.Note {
	n := &audit.Note{Action: "pin version", Subject: p.Agent, Versions: []audit.Range{{First: p.Number, Last: p.Number}}}
	if !p.Pinned {
		n.Action = "unpin version"
	}
	return n
}

// Apply pins or unpins a version.
func (p *Pin) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(p.Agent) || p.Number == 0 {
		return c.Refuse(table.Invalid("pin", "no version specified"))
	}
	rec, refusal, err := c.version(p.Agent, p.Number)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	if rec.Pinned == p.Pinned {
		return c.versionResult(p.Agent, rec), nil
	}
	a, err := c.Agent(p.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if p.Pinned && a.Pins >= maxPins {
		return c.Refuse(hawser.Errorf(hawser.CodeRefused, "pin", p.Agent.String(), "the agent has reached its limit of %d pinned versions", maxPins))
	}
	if p.Pinned {
		a.Pins++
	} else {
		a.Pins--
	}
	a.Changed = true
	changed := *rec
	changed.Pinned = p.Pinned
	c.PutRecord(p.Agent, &changed)
	c.Revise()
	return c.versionResult(p.Agent, &changed), nil
}
