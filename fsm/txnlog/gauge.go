// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on transaction logs.
func Gauges() []table.Gauge {
	return []table.Gauge{
		table.RowGauge([]byte{table.PrefixTxnLogHeader}, 1, func(id hawser.AgentID, r *Header, report func(table.Fill)) {
			report(table.Fill{Limit: "transaction-log", Subject: id, Used: r.Bytes, Max: r.MaxBytes})
		}),
	}
}
