// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hawserdb/hawser"
)

// Claim: a label that publicLabels does not list is hidden, whatever the type of its metric.
func TestPublicMetrics_HideNewLabels(t *testing.T) {
	labels := []string{"method", "tenant"}
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "new_total"}, labels)
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "new_gauge"}, labels)
	histogram := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "new_seconds"}, labels)
	for i, values := range [][]string{{"Load", "acme"}, {"Save", "acme"}, {"Save", "globex"}} {
		counter.WithLabelValues(values...).Add(float64(i + 1))
		gauge.WithLabelValues(values...).Set(1)
		histogram.WithLabelValues(values...).Observe(1)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(counter, gauge, histogram)
	for range 2 { // the first scrape must not change the collectors
		families, err := publicMetrics{registry}.Gather()
		var got []string
		for _, f := range families {
			for _, m := range f.GetMetric() {
				series := f.GetName()
				for _, l := range m.GetLabel() {
					series += " " + l.GetName() + "=" + l.GetValue()
				}
				got = append(got, fmt.Sprint(series, " ", m.GetCounter().GetValue()))
			}
		}
		if want := []string{"new_total method=Load 1", "new_total method=Save 5"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q and the error %v, want %q", got, err, want)
		}
	}
	if _, err := (publicMetrics{prometheus.Gatherers{registry, registry}}).Gather(); err == nil || strings.Contains(err.Error(), "acme") {
		t.Errorf("duplicate series give the error %v, want an error without their labels", err)
	}
}

// Claim: the public metrics of queues cover all queues, including those without a series of their own.
func TestPublicMetrics_CoverAllQueues(t *testing.T) {
	const count = maxQueueMetrics + 50
	var queues []hawser.Queue
	for i := range count {
		queues = append(queues, hawser.Queue{
			Namespace: "clinic", Prefix: fmt.Sprint(i), Due: 1, Running: 2, Limited: 3, Sleeping: 4, OldestWait: time.Duration(i) * time.Second,
		})
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) { collectQueues(queues, metrics) }))
	want := map[string]float64{
		"hawser_queue_due": count, "hawser_queue_running": 2 * count, "hawser_queue_limited": 3 * count, "hawser_queue_sleeping": 4 * count,
		"hawser_queue_oldest_wait_seconds": count - 1,
	}
	families, err := publicMetrics{registry}.Gather()
	if err != nil || len(families) != len(want) {
		t.Fatalf("got %d metrics and the error %v, want %d metrics", len(families), err, len(want))
	}
	for _, f := range families {
		if m := f.GetMetric(); len(m) != 1 || len(m[0].GetLabel()) != 0 || m[0].GetGauge().GetValue() != want[f.GetName()] {
			t.Errorf("%s is %v, want one series without labels and with the value %v", f.GetName(), m, want[f.GetName()])
		}
	}
}
