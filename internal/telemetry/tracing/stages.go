// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// Stage is a completed phase of a call.
type Stage struct {
	Name  string
	Since time.Time
}

// Stages creates a child span for each stage. Each stage ends when the next begins, and the last
// one at end.
func (t *Tracer) Stages(ctx context.Context, end time.Time, stages ...Stage) {
	if t == nil || !trace.SpanFromContext(ctx).IsRecording() {
		return
	}
	for i, s := range stages {
		until := end
		if i+1 < len(stages) {
			until = stages[i+1].Since
		}
		_, span := t.tracer.Start(ctx, s.Name, trace.WithTimestamp(s.Since))
		span.End(trace.WithTimestamp(until))
	}
}
