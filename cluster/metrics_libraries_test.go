// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"slices"
	"testing"

	gometrics "github.com/armon/go-metrics"
	gometricsprom "github.com/armon/go-metrics/prometheus"
	"github.com/prometheus/client_golang/prometheus"
)

// The sink exports the same series and values as the sink of go-metrics.
func TestLibrarySink_MatchesGoMetrics(t *testing.T) {
	export := func(sink gometrics.MetricSink, registry *prometheus.Registry) (families []string) {
		for i := range 3 {
			labels := []gometrics.Label{{Name: "peer_id", Value: []string{"n1", "n2"}[i%2]}}
			sink.SetGauge([]string{"hawser", "raft.peers"}, float32(i))
			sink.IncrCounter([]string{"hawser", "wal", "log-appends"}, 2)
			sink.IncrCounterWithLabels([]string{"hawser", "raft", "logs"}, 1, labels)
			sink.AddSample([]string{"hawser", "raft", "commitTime"}, float32(i))
			sink.AddSampleWithLabels([]string{"hawser", "raft", "rpc"}, float32(i), labels)
		}
		gathered, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, family := range gathered {
			for _, m := range family.GetMetric() {
				if c := m.GetCounter(); c != nil {
					c.CreatedTimestamp = nil
				}
				if s := m.GetSummary(); s != nil {
					s.CreatedTimestamp = nil
				}
			}
			families = append(families, family.String())
		}
		return families
	}
	ours, theirs := prometheus.NewRegistry(), prometheus.NewRegistry()
	sink := &librarySink{}
	ours.MustRegister(sink)
	reference, err := gometricsprom.NewPrometheusSinkFrom(gometricsprom.PrometheusOpts{Registerer: theirs, Name: "reference"})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := export(sink, ours), export(reference, theirs); len(want) != 5 || !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
