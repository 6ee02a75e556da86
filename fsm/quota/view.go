// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"github.com/hawserdb/hawser/fsm/table"
)

// Used is the usage of a namespace that has storage limits.
type Used struct {
	Agents, Versions, Bytes uint64
	// Complete is set once all agents are counted and the limits are enforced.
	Complete bool
}

// All returns all limits, those of identities first, and then by name.
func All(src table.Source) ([]Limited, error) {
	value, _, err := src.Get(listKey())
	if err != nil {
		return nil, err
	}
	return parseList(value)
}

// Of returns a namespace's usage, or false if it has no storage limits. tx must be read-only.
func Of(tx *table.Tx, namespace string) (Used, bool, error) {
	u, err := table.Usages.Get(tx, namespace)
	if err != nil || !u.IsThere() {
		return Used{}, false, err
	}
	if u.Count != tx.State.Counts {
		return Used{}, true, nil
	}
	return Used{Agents: u.Agents, Versions: u.Versions, Bytes: u.Bytes, Complete: u.Complete}, true, nil
}
