// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/anomaly"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a new process's detector starts from the metrics of earlier processes, even if none of
// them saw enough to score. Method: each run has a new detector and 40 sets.
func TestRun_DetectorOutlivesItsProcess(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		cluster.Eventually("the feature level", func() error {
			_, err := cluster.Client().Agent("other").ObserveMetrics(t.Context(), map[string]float64{"n": 1})
			return err
		})
		sent := 0
		process := func(count int, latency float64) (last anomaly.Verdict) {
			d, err := anomaly.New(anomaly.Config{})
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			err = agent.Run(t.Context(), cluster.Client(), agent.Config[int]{Name: "reader", TTL: time.Minute, Anomalies: d}, func(ctx context.Context, _ *agent.Turn[int]) (err error) {
				for i := range count {
					if last, err = d.ObserveMap(time.Now(), map[string]float64{"latency_ms": latency + float64(i)}); err != nil {
						return err
					}
				}
				if sent += count; count > 1 { // the end of a run waits only briefly for a starved cluster
					eventually(t, "the cluster has the sets", func() bool {
						sets, _ := cluster.Client().Agent("reader").UsualMetrics(ctx)
						return len(sets) >= min(sent, 80) // later sets are scored, and anomalous ones are not listed
					})
				}
				return agent.Done
			})
			if err != nil {
				t.Fatal(err)
			}
			return last
		}
		for run, isJudged := range []bool{false, false, true} {
			if v := process(40, 180); v.Judged != isJudged {
				t.Errorf("run %d: %+v", run, v)
			}
		}
		if v := process(1, 4000); !strings.HasPrefix(v.Why(), "latency_ms is 4000, its median ") {
			t.Errorf("the outlier: %+v", v)
		}
	})
}
