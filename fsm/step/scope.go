// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package step

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// A save that forgets the entries of a scope leaves a mark. Without it, a delayed request of that scope
// would find no entry, and commit a second time. Marks matter only under the current claim, so archives,
// cuts and the trash omit them.

// mark holds the number of the version whose save has forgotten a scope.
type mark struct{ version uint64 }

// Fields implements [table.Record].
func (m *mark) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&m.version)
}

// allScopes identifies the mark that replaces the marks of an agent once there are MaxEntries of them.
// Call is zero in the key of any other mark.
var allScopes = table.StepKey{Call: [16]byte{1}}

func markList(agent hawser.AgentID) list { return newList(agent, kindMark, 0) }

// ForgetScope removes the entries of one scope. The agent's newest version must be the one that has ended
// the scope.
func (c Entries) ForgetScope(a *table.Agent, scope table.StepScope) error {
	found, err := c.current(a, scope[:])
	if err != nil || len(found) == 0 {
		return err
	}
	for i := range found {
		c.Remove(a, found[i].key)
	}
	key := table.StepKey{Scope: scope}
	if a.Steps.Marks >= MaxEntries {
		if err := c.dropMarks(a); err != nil {
			return err
		}
		key = allScopes
	}
	c.PutListed(markList(a.ID).key(key), table.Encode(nil, &mark{a.Live}))
	a.Steps.Marks++
	return nil
}

// HasEnded reports whether a save after the given version has forgotten the entries of a scope.
func (c Entries) HasEnded(a *table.Agent, scope table.StepScope, after uint64) (bool, error) {
	if after < a.Steps.Start {
		return true, nil
	}
	if a.Steps.Marks == 0 {
		return false, nil
	}
	for _, key := range [...]table.StepKey{{Scope: scope}, allScopes} {
		value, err := c.Get(markList(a.ID).key(key))
		if err != nil {
			return false, err
		}
		var m mark
		if value != nil && table.Decode(value, &m) != nil {
			return false, table.DamagedKey("ended scope of a step", a.ID, 0)
		}
		if after < m.version {
			return true, nil
		}
	}
	return false, nil
}

// dropMarks removes all marks of an agent.
func (c Entries) dropMarks(a *table.Agent) error {
	if a.Steps.Marks == 0 {
		return nil
	}
	a.Steps.Marks = 0
	a.Changed = true
	return c.dropList(markList(a.ID))
}
