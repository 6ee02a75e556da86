// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on retention policies, and on each agent's pins, state and forks.
func Gauges() []table.Gauge {
	return []table.Gauge{
		{Read: measurePolicies},
		{Prefix: []byte{table.PrefixAgent}, Parts: 2, Read: measureAgent},
	}
}

func measurePolicies(tx *table.Tx, _ hawser.AgentID, _ []byte, report func(table.Fill)) error {
	n, err := Of(tx).policyCount()
	if err != nil {
		return err
	}
	report(table.Fill{Limit: "retention-policies", Used: n, Max: maxPolicies})
	return nil
}

func measureAgent(tx *table.Tx, id hawser.AgentID, value []byte, report func(table.Fill)) error {
	a, err := table.Parse[table.AgentRecord](value)
	if err != nil {
		return table.DamagedKey("agent", id, 0)
	}
	head, err := table.ReadVersion(tx.Source, &tx.Key, id, a.Live)
	if err != nil || head == nil {
		return table.DamagedOr(err, "record", id, a.Live)
	}
	report(table.Fill{Limit: "pins", Subject: id, Used: a.Pins, Max: maxPins})
	report(table.Fill{Limit: "state-size", Subject: id, Used: head.Size, Max: hawser.MaxStateSize})
	return Of(tx).Journals.Measure(id, a, report)
}
