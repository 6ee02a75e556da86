// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import "github.com/prometheus/client_golang/prometheus"

const (
	cleanupName = "hawser_cleanup_round_seconds"
	cleanupHelp = "Time for which a cleanup task of the leader has been working or failing without finishing a round, in seconds."
	limitName   = "hawser_limit_used_ratio"
	limitHelp   = "Used share of a limit that fills over time, for the fullest namespace, identity or agent. Each node reports its own connections and streams, and the leader reports the rest."
)

var (
	cleanupDesc = prometheus.NewDesc(cleanupName, cleanupHelp, []string{"name"}, nil)
	limitDesc   = prometheus.NewDesc(limitName, limitHelp, []string{"name"}, nil)
)

// leaderMetrics collects the metrics of the leader's background jobs, which only the leader exports. Each
// node adds the use of its own limits.
type leaderMetrics struct{ node *Node }

// Describe implements prometheus.Collector.
func (leaderMetrics) Describe(descs chan<- *prometheus.Desc) {
	descs <- cleanupDesc
	descs <- limitDesc
}

// Collect implements prometheus.Collector.
func (c leaderMetrics) Collect(metrics chan<- prometheus.Metric) {
	if !c.node.hasJoined() {
		return
	}
	for task, age := range c.node.janitor.Unfinished() {
		metrics <- prometheus.MustNewConstMetric(cleanupDesc, prometheus.GaugeValue, age.Seconds(), task)
	}
	for _, use := range append(c.node.nodeLimits(), c.node.limitUse.Uses()...) {
		metrics <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, use.Ratio(), use.Limit)
	}
}
