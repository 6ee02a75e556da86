// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Measure reports how many nested forks an agent's journal spans.
func (c Journals) Measure(id hawser.AgentID, a *table.AgentRecord, report func(table.Fill)) error {
	if a.Journal == 0 {
		return nil
	}
	j, err := c.journal(a.Journal)
	if err != nil {
		return err
	}
	report(table.Fill{Limit: "fork-depth", Subject: id, Used: j.depth + 1, Max: maxForkDepth})
	return nil
}
