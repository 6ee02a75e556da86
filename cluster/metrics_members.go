// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hawserdb/hawser/cluster/monitor"
)

// memberMetrics are what the leader knows of each other member. Other nodes have none.
type memberMetrics struct{ node *Node }

const (
	silentSeconds = "hawser_member_silent_seconds"
	silentHelp    = "Time since the member last answered the leader; +Inf if it has not answered this leader."
)

// memberValues has each of them.
var memberValues = []struct {
	name, help string
	read       func(monitor.Member) float64
}{
	{"hawser_member_lag_entries", "Log entries by which the member was behind the leader when it last answered.", func(m monitor.Member) float64 { return float64(m.Last.Lag) }},
	{silentSeconds, silentHelp, func(m monitor.Member) float64 { return time.Since(m.Last.Contact).Seconds() }},
	{"hawser_member_append_seconds", "Time that the log of the member took to write and sync its last entry.", func(m monitor.Member) float64 { return m.Last.Append.Seconds() }},
	{"hawser_member_clock_ahead_seconds", "How far the clock of the member is ahead of the leader's.", func(m monitor.Member) float64 {
		return time.Unix(0, m.Last.Wall).Sub(m.Last.Contact).Seconds()
	}},
}

func memberDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"member"}, nil)
}

// Describe implements prometheus.Collector.
func (memberMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, v := range memberValues {
		descs <- memberDesc(v.name, v.help)
	}
}

// Collect implements prometheus.Collector. A member that never answered this leader has only
// the metric silentSeconds, with an infinite value.
func (c memberMetrics) Collect(metrics chan<- prometheus.Metric) {
	if !c.node.hasJoined() || !c.node.Leads() {
		return
	}
	for _, m := range c.node.others() {
		if m.Last.Contact.IsZero() {
			metrics <- prometheus.MustNewConstMetric(memberDesc(silentSeconds, silentHelp), prometheus.GaugeValue, math.Inf(1), m.ID)
			continue
		}
		for _, v := range memberValues {
			metrics <- prometheus.MustNewConstMetric(memberDesc(v.name, v.help), prometheus.GaugeValue, v.read(m), m.ID)
		}
	}
}
