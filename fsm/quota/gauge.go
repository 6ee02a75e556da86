// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on the storage of namespaces, and on the number of quotas.
func Gauges() []table.Gauge {
	return []table.Gauge{
		{Read: measure},
	}
}

func measure(tx *table.Tx, _ hawser.AgentID, _ []byte, report func(table.Fill)) error {
	limited, err := All(tx.Source)
	if err != nil {
		return err
	}
	report(table.Fill{Limit: "quotas", Used: uint64(len(limited)), Max: maxLimited})
	for _, l := range limited {
		if !l.StoresLess() {
			continue
		}
		used, _, err := Of(tx, l.Namespace)
		if err != nil {
			return err
		}
		id := hawser.AgentID{Namespace: l.Namespace}
		if l.Bytes > 0 {
			report(table.Fill{Limit: "quota-bytes", Subject: id, Used: used.Bytes, Max: l.Bytes})
		}
		if l.Agents > 0 {
			report(table.Fill{Limit: "quota-agents", Subject: id, Used: used.Agents, Max: l.Agents})
		}
		if l.Versions > 0 {
			report(table.Fill{Limit: "quota-versions", Subject: id, Used: used.Versions, Max: l.Versions})
		}
	}
	return nil
}
