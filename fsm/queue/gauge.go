// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on served prefixes.
func Gauges() []table.Gauge {
	return []table.Gauge{
		{Read: measureCluster},
		table.RowGauge([]byte{table.PrefixServed}, 1, func(id hawser.AgentID, r *servedRow, report func(table.Fill)) {
			report(table.Fill{Limit: "served-prefixes", Subject: id, Used: uint64(len(r.prefixes)), Max: maxServedPerNamespace})
		}),
	}
}

func measureCluster(tx *table.Tx, _ hawser.AgentID, _ []byte, report func(table.Fill)) error {
	report(table.Fill{Limit: "served-prefixes-in-cluster", Used: tx.State.Served, Max: maxServed})
	return nil
}
