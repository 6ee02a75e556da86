// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package step

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// MaxRestoredBytes limits the encoded commits that a partial restore gives to one agent, because they
// share a command with the agent's state. It is part of [table.Level11] and must not change.
const MaxRestoredBytes = 128 << 10

// ArchivedSize returns the total size of encoded items.
func ArchivedSize(items [][]byte) (size int) {
	for _, item := range items {
		size += len(item)
	}
	return size
}

// CheckArchived rejects encoded items unless they are commits of an agent's running step.
func CheckArchived(agent hawser.AgentID, items [][]byte) error {
	_, err := parseArchived(agent, items)
	return err
}

func parseArchived(agent hawser.AgentID, items [][]byte) (commits []entry, refusal error) {
	if ArchivedSize(items) > MaxRestoredBytes {
		return nil, table.Invalid("restore", "too many step commits")
	}
	for _, encoded := range items {
		parsed, _ := snapshot.ParseItem(encoded) // nil after an error
		item, ok := parsed.(*snapshot.StepCommit)
		if !ok || item.Agent != agent || item.Cut != 0 {
			return nil, table.Invalid("restore", "an item is no commit of the agent's running step")
		}
		t, isValid := recordOf(item)
		if !isValid {
			return nil, table.Invalid("restore", "a step commit is impossible")
		}
		commits = append(commits, entry{identityOf(item), t})
	}
	return commits, nil
}

// Restore gives an agent the commits of the step that runs from its newest version, which a partial restore
// has just saved. That version is a copy of the agent's version to, or to is 0 if it comes from another
// history.
//
// The step may have made further commits since the archive was written. Restore therefore keeps those of the
// agent's own step, or copies those of a deleted agent in trash, if that step ran from the version to.
// archived must have passed [CheckArchived].
func (c Entries) Restore(a *table.Agent, to uint64, trash []table.AgentRecord, archived [][]byte) error {
	if to <= a.Floor || to < a.Steps.Start {
		if err := c.Forget(a); err != nil {
			return err
		}
	}
	commits, err := parseArchived(a.ID, archived)
	if err != nil {
		return err
	}
	for i := range trash {
		was := &trash[i]
		if was.Steps.Count == 0 || to < max(was.Steps.Start, was.Floor+1) || to > was.Live {
			continue
		}
		deleted, err := c.read(stepList(a.ID, was.Steps), nil)
		if err != nil {
			return err
		}
		commits = append(commits, deleted...)
	}
	if err := c.ForgetUndone(a, to); err != nil {
		return err
	}
	for i := range commits {
		if err := c.restore(a, to, &commits[i]); err != nil {
			return err
		}
	}
	return nil
}

// restore adds an entry to an agent's step, if the entry is a commit that the version to includes.
func (c Entries) restore(a *table.Agent, to uint64, e *entry) error {
	if e.txn.State != hawser.TxnCommitted {
		return nil
	}
	if own := e.txn.Participant(a.ID); own >= 0 && e.txn.Versions[own] > to {
		if to != 0 {
			return nil
		}
		e.txn.Versions[own] = a.Live // the first version of this history that includes the commit
	}
	known, err := c.Find(a, e.key)
	switch {
	case err != nil:
		return err
	case known == nil && a.Steps.Count < MaxEntries: // a full step refuses the repeat, so it cannot commit twice
		c.Add(a, e.key, &e.txn)
	case known != nil && known.State != hawser.TxnCommitted:
		c.Replace(a, e.key, &e.txn)
	}
	return nil
}
