// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Gauges measures the limits on sessions and messages.
func Gauges() []table.Gauge {
	return []table.Gauge{
		table.RowGauge([]byte{table.PrefixSession}, 1, func(id hawser.AgentID, r *countRecord, report func(table.Fill)) {
			namespace, owner, _ := strings.Cut(id.Namespace, "\x01") // see sessionRecord.pool
			report(table.Fill{Limit: "sender-sessions", Subject: hawser.AgentID{Namespace: namespace}, Identity: owner, Used: r.n, Max: maxSessions})
		}),
		table.RowGauge([]byte{table.PrefixInbox}, 2, func(id hawser.AgentID, r *inboxRecord, report func(table.Fill)) {
			report(table.Fill{Limit: "inbox-messages", Subject: id, Used: r.count, Max: maxInbox})
			report(table.Fill{Limit: "inbox-bytes", Subject: id, Used: r.bytes, Max: maxInboxBytes})
		}),
		table.RowGauge([]byte{table.PrefixKept}, 2, func(id hawser.AgentID, r *keptRecord, report func(table.Fill)) {
			kept := r.volume()
			report(table.Fill{Limit: "cut-messages", Subject: id, Used: kept.Count, Max: maxKept.Count})
			report(table.Fill{Limit: "cut-message-bytes", Subject: id, Used: kept.Bytes, Max: maxKept.Bytes})
		}),
	}
}
