// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// publicLabels lists the labels that every scraper may see. Clients cannot choose their values. Any
// other label may name a tenant's namespace, agent, queue or topic.
var publicLabels = []string{
	"code", "member", "method", "name", "stage",
	"node_state", "peer_id", "rpc_type", "version", // of the Raft and gossip libraries, and of the Go runtime
}

// gaugeAggregates specifies how to combine the series of each gauge that has a label outside of
// publicLabels.
var gaugeAggregates = map[string]func(a, b float64) float64{
	"hawser_agent_save_rate":           math.Max, // only the busiest agents have a series, so a sum is not a total
	"hawser_agent_stored_bytes_rate":   math.Max,
	"hawser_queue_due":                 sum,
	"hawser_queue_limited":             sum,
	"hawser_queue_oldest_wait_seconds": math.Max,
	"hawser_queue_running":             sum,
	"hawser_queue_sleeping":            sum,
}

func sum(a, b float64) float64 { return a + b }

// publicMetrics is a Gatherer for scrapers that may not read the whole cluster. It removes all labels
// except publicLabels, and aggregates the series that then have equal labels. Counters are summed, and
// gauges follow gaugeAggregates. Any other metric that has a hidden label is omitted.
type publicMetrics struct{ prometheus.Gatherer }

// Gather implements prometheus.Gatherer.
func (g publicMetrics) Gather() ([]*dto.MetricFamily, error) {
	families, err := g.Gatherer.Gather()
	if err != nil { // the error quotes the labels of the series that caused it
		return nil, errors.New("cannot gather the metrics; scrape with a token that may read the whole cluster to see the reason")
	}
	for _, f := range families {
		if slices.ContainsFunc(f.GetMetric(), func(m *dto.Metric) bool { return slices.ContainsFunc(m.GetLabel(), isHiddenLabel) }) {
			f.Metric = aggregateSeries(f)
		}
	}
	return slices.DeleteFunc(families, func(f *dto.MetricFamily) bool { return len(f.GetMetric()) == 0 }), nil
}

func isHiddenLabel(l *dto.LabelPair) bool { return !slices.Contains(publicLabels, l.GetName()) }

// aggregateSeries returns one series of f for each combination of public labels, or nil if there is no
// rule for f. It does not modify the series of f, which their collectors may share.
func aggregateSeries(f *dto.MetricFamily) []*dto.Metric {
	isCounter := f.GetType() == dto.MetricType_COUNTER
	combine := gaugeAggregates[f.GetName()]
	if isCounter {
		combine = sum
	} else if combine == nil {
		return nil
	}
	var series []*dto.Metric
	totals := map[string]*float64{}
	for _, m := range f.GetMetric() {
		labels, key := slices.DeleteFunc(slices.Clone(m.GetLabel()), isHiddenLabel), ""
		for _, l := range labels {
			key += fmt.Sprintf("%s=%q", l.GetName(), l.GetValue())
		}
		value := m.GetGauge().GetValue() + m.GetCounter().GetValue() // one of the two is absent
		if total := totals[key]; total != nil {
			*total = combine(*total, value)
			continue
		}
		totals[key] = &value
		if isCounter {
			series = append(series, &dto.Metric{Label: labels, Counter: &dto.Counter{Value: &value}})
		} else {
			series = append(series, &dto.Metric{Label: labels, Gauge: &dto.Gauge{Value: &value}})
		}
	}
	return series
}
