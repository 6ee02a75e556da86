// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"slices"

	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// Gauges returns the gauges of all limits that use can fill over time. Limits on one request, on
// waiting callers, and on tables that are meant to drop their oldest rows have no gauge.
func Gauges() []table.Gauge {
	return slices.Concat(
		access.Gauges(),
		claim.Gauges(),
		cut.Gauges(),
		history.Gauges(),
		inbox.Gauges(),
		queue.Gauges(),
		quota.Gauges(),
		stream.Gauges(),
		twophase.Gauges(),
		txnlog.Gauges(),
	)
}
