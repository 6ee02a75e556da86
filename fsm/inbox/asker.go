// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// isTemporaryAsker reports whether name has the form that the clients claim for a question outside an agent.
// It is frozen at [table.Level11].
func isTemporaryAsker(name string) bool {
	id, ok := strings.CutPrefix(name, "questions/")
	return ok && len(id) == 32 && strings.Trim(id, "0123456789abcdef") == ""
}

// DiscardAnswers empties the inbox of each temporary asker whose claim the current command has ended, from
// [table.Level11] on. No save consumes such an answer, and no erasure finds it.
func DiscardAnswers(tx *table.Tx) error {
	if tx.State.Level < table.Level11 {
		return nil
	}
	for _, t := range tx.Touched() {
		if !isTemporaryAsker(t.ID.Name) {
			continue
		}
		if err := (Inboxes{Tx: tx}).emptyIfAbandoned(t.ID); err != nil {
			return err
		}
	}
	return nil
}

// emptyIfAbandoned empties the inbox of an agent that has neither a version nor an owner.
func (c Inboxes) emptyIfAbandoned(id hawser.AgentID) error {
	a, err := c.Agent(id)
	if err != nil || a.Live != 0 {
		return err
	}
	if owner, err := (claim.Claims{Tx: c.Tx}).Owner(a); err != nil || owner != nil {
		return err
	}
	return c.Empty(id)
}
