// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on output streams.
func Gauges() []table.Gauge {
	return []table.Gauge{
		table.RowGauge([]byte{table.PrefixStream, 'r'}, 2, func(id hawser.AgentID, r *record, report func(table.Fill)) {
			report(table.Fill{Limit: "stream-bytes", Subject: id, Used: r.bytes, Max: maxBytes})
		}),
	}
}
