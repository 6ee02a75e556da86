// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"maps"
	"math"
	"sync"

	"github.com/hawserdb/hawser"
)

// Measured adds a metric to the result of the current run. Call it from [Check].Run with the run's
// context. The report shows the metric whether the run passes or fails. The last value for a name
// wins. A run has at most 16 metrics, with names of up to 64 bytes. Other metrics and non-finite
// values are dropped. Outside a check, Measured does nothing.
func Measured(ctx context.Context, metric string, value float64) {
	if n, ok := ctx.Value(notesKey{}).(*notes); ok {
		n.set(metric, value)
	}
}

type notesKey struct{}

// runMetrics holds the metrics of one run. A check that overruns its timeout may write them while
// they are being read.
type notes struct {
	mu      sync.Mutex
	metrics map[string]float64
}

func (n *notes) set(metric string, value float64) {
	if metric == "" || len(metric) > hawser.MaxMetricName || math.IsNaN(value) || math.IsInf(value, 0) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.metrics[metric]; !known && len(n.metrics) == hawser.MaxMetrics {
		return
	}
	if n.metrics == nil {
		n.metrics = map[string]float64{}
	}
	n.metrics[metric] = value
}

func (n *notes) copy() map[string]float64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.metrics)
}
