// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	gometrics "github.com/armon/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
)

// librarySink exports the metrics of the HashiCorp libraries to Prometheus. It produces the same
// series as the sink of go-metrics, but allocates nothing for a sample of a known series. Raft
// reports about twenty samples per log entry on each node. The zero value is ready to use.
type librarySink struct {
	mu     sync.RWMutex
	series map[string]prometheus.Collector
}

var metricNameReplacer = strings.NewReplacer(" ", "_", ".", "_", "=", "_", "-", "_", "/", "_")

// seriesOf returns the series with the given name and labels, and calls create if the series is new.
// kind distinguishes the types of series.
func seriesOf[T prometheus.Collector](s *librarySink, kind byte, parts []string, labels []gometrics.Label, create func(prometheus.Opts) T) T {
	key := append(make([]byte, 0, 192), kind)
	for _, part := range parts {
		key = append(append(key, part...), '_')
	}
	for _, l := range labels {
		key = append(append(append(append(key, 0), l.Name...), 0), l.Value...)
	}
	s.mu.RLock()
	found := s.series[string(key)]
	s.mu.RUnlock()
	if found != nil {
		return found.(T) // the assertion is safe, because the map key includes the type of the series
	}
	name := metricNameReplacer.Replace(strings.Join(parts, "_"))
	opts := prometheus.Opts{Name: name, Help: name, ConstLabels: prometheus.Labels{}}
	for _, l := range labels {
		opts.ConstLabels[l.Name] = l.Value
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.series == nil {
		s.series = map[string]prometheus.Collector{}
	}
	if s.series[string(key)] == nil {
		s.series[string(key)] = create(opts)
	}
	return s.series[string(key)].(T)
}

// Describe implements prometheus.Collector. It describes nothing, because the series are not known
// in advance.
func (*librarySink) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (s *librarySink) Collect(out chan<- prometheus.Metric) {
	s.mu.RLock()
	all := slices.Collect(maps.Values(s.series))
	s.mu.RUnlock()
	for _, series := range all {
		series.Collect(out)
	}
}

// SetGaugeWithLabels implements gometrics.MetricSink.
func (s *librarySink) SetGaugeWithLabels(name []string, value float32, labels []gometrics.Label) {
	seriesOf(s, 'g', name, labels, func(o prometheus.Opts) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts(o))
	}).Set(float64(value))
}

// IncrCounterWithLabels implements gometrics.MetricSink.
func (s *librarySink) IncrCounterWithLabels(name []string, value float32, labels []gometrics.Label) {
	seriesOf(s, 'c', name, labels, func(o prometheus.Opts) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts(o))
	}).Add(float64(value))
}

// AddSampleWithLabels implements gometrics.MetricSink. The quantiles cover the last five to ten
// seconds.
func (s *librarySink) AddSampleWithLabels(name []string, value float32, labels []gometrics.Label) {
	seriesOf(s, 's', name, labels, func(o prometheus.Opts) prometheus.Summary {
		return prometheus.NewSummary(prometheus.SummaryOpts{
			Name: o.Name, Help: o.Help, ConstLabels: o.ConstLabels,
			MaxAge: 10 * time.Second, AgeBuckets: 2, Objectives: map[float64]float64{0.5: 0.05, 0.9: 0.01, 0.99: 0.001},
		})
	}).Observe(float64(value))
}

// SetGauge implements gometrics.MetricSink.
func (s *librarySink) SetGauge(name []string, value float32) { s.SetGaugeWithLabels(name, value, nil) }

// IncrCounter implements gometrics.MetricSink.
func (s *librarySink) IncrCounter(name []string, value float32) {
	s.IncrCounterWithLabels(name, value, nil)
}

// AddSample implements gometrics.MetricSink.
func (s *librarySink) AddSample(name []string, value float32) {
	s.AddSampleWithLabels(name, value, nil)
}

// EmitKey implements gometrics.MetricSink. Prometheus has no such type of metric.
func (*librarySink) EmitKey([]string, float32) {}
