// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// MarkBad marks a version as bad once the replicas agree that its content does not match its hash.
// The version is never served again.
type MarkBad struct {
	Agent  hawser.AgentID
	Number uint64
	SHA256 hawser.Hash
}

// Fields implements [table.Record].
func (m *MarkBad) Fields(f *table.Fields) {
	f.Agent(&m.Agent)
	f.Uint(&m.Number)
	f.Raw(m.SHA256[:])
}

// Apply marks a version that cannot be rebuilt.
func (m *MarkBad) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(m.Agent) || m.Number == 0 {
		return c.Refuse(table.Invalid("mark bad", "no version specified"))
	}
	rec, refusal, err := c.version(m.Agent, m.Number)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	if rec.SHA != m.SHA256 {
		return c.Refuse(&hawser.Error{
			Code: hawser.CodeRefused, Op: "mark bad", Key: fmt.Sprintf("%s@%d", m.Agent, m.Number), Msg: "the version has a different SHA-256",
		})
	}
	if rec.State == hawser.VersionBad {
		return c.versionResult(m.Agent, rec), nil
	}
	changed := *rec
	changed.State = hawser.VersionBad
	c.PutRecord(m.Agent, &changed)
	c.Revise()
	// Invalidate Prune commands that are already planned. With this version marked bad, they might
	// remove the only restorable versions.
	c.State.Retention = c.State.Revision
	c.Emit(hawser.Event{Kind: hawser.EventVersionBad, Name: m.Agent, Number: m.Number})
	return c.versionResult(m.Agent, &changed), nil
}
