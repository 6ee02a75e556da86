// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package step

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// CopyToCut copies an agent's commits for the cut with the given revision.
func (c Entries) CopyToCut(a *table.Agent, revision uint64) error {
	found, err := c.current(a, nil)
	if err != nil {
		return err
	}
	copies := cutList(a.ID, revision)
	for i := range found {
		if e := &found[i]; e.txn.State == hawser.TxnCommitted {
			c.PutListed(copies.key(e.key), table.Encode(nil, &e.txn))
		}
	}
	return nil
}

// ReturnToCut replaces an agent's entries with the copies of a cut. The agent's newest version must be
// the one that the rollback has created.
func (c Entries) ReturnToCut(a *table.Agent, revision uint64) error {
	if c.State.Level < table.Level11 {
		return nil
	}
	if err := c.Forget(a); err != nil {
		return err
	}
	copies, err := c.read(cutList(a.ID, revision), nil)
	if err != nil {
		return err
	}
	for i := range copies {
		c.Add(a, copies[i].key, &copies[i].txn)
	}
	return nil
}

// ReleaseCut removes the copies that a cut has of an agent's commits.
func (c Entries) ReleaseCut(agent hawser.AgentID, revision uint64) error {
	if c.State.Level < table.Level11 {
		return nil
	}
	return c.dropList(cutList(agent, revision))
}
