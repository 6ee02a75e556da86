// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// traceCommand adds to the trace of a call, if there is one, where the time of its command went.
func (n *Node) traceCommand(ctx context.Context, times propose.Times) {
	if n.tracer == nil { // every command comes here
		return
	}
	now := time.Now()
	n.tracer.Stages(ctx, now,
		tracing.Stage{Name: "queue", Since: times.Submitted},
		tracing.Stage{Name: "log and commit", Since: times.Proposed},
		tracing.Stage{Name: "apply", Since: now.Add(-time.Duration(n.writes.applying.Load()))})
}
