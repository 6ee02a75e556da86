// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package access

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on tokens and rules.
func Gauges() []table.Gauge {
	return []table.Gauge{
		{Read: measure},
	}
}

func measure(tx *table.Tx, _ hawser.AgentID, _ []byte, report func(table.Fill)) error {
	r, err := Read(tx)
	if err != nil {
		return err
	}
	if tx.State.Level >= table.Level8 { // expired tokens cannot block a new one
		r.Tokens = slices.DeleteFunc(r.Tokens, func(t Token) bool { return !t.IsLive(tx.State.Time) })
	}
	report(table.Fill{Limit: "tokens", Used: uint64(len(r.Tokens)), Max: maxAccessTokens})
	report(table.Fill{Limit: "role-bindings", Used: uint64(len(r.Rules)), Max: maxAccessRules})
	return nil
}
