// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hawserdb/hawser"
)

// maxQueueMetrics limits the queues that have their own series, because users choose the names of queues.
const maxQueueMetrics = 200

// queueMetrics collects the depth and the oldest wait of each queue. Only the leader exports them.
type queueMetrics struct{ node *Node }

// queueValues lists the metrics that are exported per queue.
var queueValues = []struct {
	name, help string
	read       func(hawser.Queue) float64
}{
	{"hawser_queue_due", "Number of agents that are due and wait for a worker.", func(q hawser.Queue) float64 { return float64(q.Due) }},
	{"hawser_queue_oldest_wait_seconds", "Time for which the oldest due agent has waited, in seconds.", func(q hawser.Queue) float64 { return q.OldestWait.Seconds() }},
	{"hawser_queue_running", "Number of agents that a worker has claimed.", func(q hawser.Queue) float64 { return float64(q.Running) }},
	{"hawser_queue_limited", "Number of agents that wait for a concurrency limit or a rate limit.", func(q hawser.Queue) float64 { return float64(q.Limited) }},
	{"hawser_queue_sleeping", "Number of agents with a wake time in the future.", func(q hawser.Queue) float64 { return float64(q.Sleeping) }},
}

func queueDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"queue", "topic"}, nil)
}

// Describe implements prometheus.Collector.
func (queueMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, v := range queueValues {
		descs <- queueDesc(v.name, v.help)
	}
}

// Collect implements prometheus.Collector.
func (c queueMetrics) Collect(metrics chan<- prometheus.Metric) {
	queues, err := c.node.dispatcher.Queues("", "")
	if err != nil {
		return // the node is not the leader
	}
	collectQueues(queues, metrics)
}

// collectQueues sends the series of the maxQueueMetrics queues with the oldest waits. It aggregates all
// other queues in a series with empty labels, so that totals are complete. It sorts queues.
func collectQueues(queues []hawser.Queue, metrics chan<- prometheus.Metric) {
	slices.SortStableFunc(queues, func(a, b hawser.Queue) int { return cmp.Compare(b.OldestWait, a.OldestWait) })
	named := min(len(queues), maxQueueMetrics)
	for _, v := range queueValues {
		desc := queueDesc(v.name, v.help)
		for _, q := range queues[:named] {
			// The constructor fails only for a topic that is not valid UTF-8.
			if m, err := prometheus.NewConstMetric(desc, prometheus.GaugeValue, v.read(q), q.Namespace+"/"+q.Prefix, q.Topic); err == nil {
				metrics <- m
			}
		}
		if named < len(queues) {
			var others float64
			for _, q := range queues[named:] {
				others = gaugeAggregates[v.name](others, v.read(q))
			}
			metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, others, "", "")
		}
	}
}
