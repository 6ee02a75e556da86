// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on leases.
func Gauges() []table.Gauge {
	return []table.Gauge{
		{Read: measureCluster},
		table.RowGauge([]byte{table.PrefixLease}, 0, func(_ hawser.AgentID, r *LeaseRecord, report func(table.Fill)) {
			report(table.Fill{Limit: "holds-of-a-lease", Used: r.Held, Max: maxHolds})
		}),
	}
}

func measureCluster(tx *table.Tx, _ hawser.AgentID, _ []byte, report func(table.Fill)) error {
	report(table.Fill{Limit: "leases", Used: tx.State.Leases, Max: maxLeases})
	return nil
}
