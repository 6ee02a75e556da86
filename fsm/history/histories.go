// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/step"
	"github.com/hawserdb/hawser/fsm/table"
)

// Histories provides access to the versions of agents, including the pending changes of a batch.
type Histories struct {
	claim.Claims
	Inboxes  inbox.Inboxes
	Journals effect.Journals
	Steps    step.Entries
}

// Of returns the histories that a command reads and changes.
func Of(tx *table.Tx) Histories {
	claims := claim.Claims{Tx: tx}
	return Histories{Claims: claims, Inboxes: inbox.Inboxes{Tx: tx}, Journals: effect.Journals{Claims: claims}, Steps: step.Entries{Tx: tx}}
}
