// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// Stage is a part of a call that is over.
type Stage struct {
	Name  string
	Since time.Time
}

// Stages makes a span of each stage within that of the call. One ends when the next one begins,
// the last one at end.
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
