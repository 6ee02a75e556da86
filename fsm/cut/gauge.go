// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// Gauges measures the limits on cuts.
func Gauges() []table.Gauge {
	return []table.Gauge{
		{Prefix: []byte{table.PrefixCut}, Parts: 1, Read: measure},
	}
}

func measure(tx *table.Tx, id hawser.AgentID, _ []byte, report func(table.Fill)) error {
	n, err := Cuts{Txns: twophase.Of(tx)}.cuts(id.Namespace)
	if err != nil {
		return err
	}
	report(table.Fill{Limit: "cuts", Subject: id, Used: n, Max: table.MaxCuts})
	return nil
}
