// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on unfinished transactions.
func Gauges() []table.Gauge {
	return []table.Gauge{
		table.RowGauge([]byte{table.PrefixTally}, 1, func(id hawser.AgentID, r *tallyRecord, report func(table.Fill)) {
			report(table.Fill{Limit: "unfinished-transactions", Subject: id, Used: r.open, Max: maxOpenTxns})
			report(table.Fill{Limit: "prepared-bytes", Subject: id, Used: r.staged, Max: maxVotes})
		}),
	}
}
