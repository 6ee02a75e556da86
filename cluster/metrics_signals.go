// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/table"
)

// signalMetrics count the signals. Every node has them, so an election does not interrupt an alert.
type signalMetrics struct{ machine *fsm.Machine }

var signalValues = []struct {
	name, help string
	kind       prometheus.ValueType
	read       func(*alert.Counts) []uint64
}{
	{"hawser_signals_open", "Signals that wait for a person now.", prometheus.GaugeValue, func(c *alert.Counts) []uint64 { return c.Open[:] }},
	{"hawser_signals_begun_total", "Signals that have begun in the cluster.", prometheus.CounterValue, func(c *alert.Counts) []uint64 { return c.Begun[:] }},
}

func signalDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"name"}, nil)
}

// Describe implements prometheus.Collector.
func (signalMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, v := range signalValues {
		descs <- signalDesc(v.name, v.help)
	}
}

// Collect implements prometheus.Collector.
func (m signalMetrics) Collect(metrics chan<- prometheus.Metric) {
	view, err := m.machine.View()
	if err != nil {
		return // the engine stops the node by itself
	}
	level := max(view.State.Level, table.Level3)
	counts, err := alert.Count(view.Tx())
	if errors.Join(err, view.Close()) != nil {
		return
	}
	for _, v := range signalValues {
		byName := map[string]uint64{}
		for kind, n := range v.read(counts) {
			if kind != 0 && alert.Kind(kind).Level() <= level { // a kind that is not checked yet must not read as 0
				byName[alert.Kind(kind).String()] += n
			}
		}
		for name, n := range byName {
			metrics <- prometheus.MustNewConstMetric(signalDesc(v.name, v.help), v.kind, float64(n), name)
		}
	}
}
