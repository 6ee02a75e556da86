// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// teach reports count samples of normal metrics for an agent, and returns how many of them the
// cluster flagged as anomalous.
func teach(t *testing.T, agent *client.Agent, count int, latency float64) (odd int) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	for range count / 25 {
		sets := make([]map[string]float64, 25)
		for i := range sets {
			sets[i] = map[string]float64{"latency": latency + 20*random.NormFloat64(), "tokens": 900 + 200*random.Float64()}
		}
		verdicts, err := agent.ObserveMetrics(t.Context(), sets...)
		if err != nil {
			t.Fatal(err)
		}
		odd += len(slices.DeleteFunc(verdicts, func(v hawser.MetricVerdict) bool { return v.Odd == "" }))
	}
	return odd
}

// Claim: anomaly detection flags every outlier in an agent's metrics, even if the first sample was
// slow, and flags no normal set. After a lasting change, the new values count as normal. An agent
// with anomalies is listed even if it has no version. Invalid sets are rejected.
func TestMetrics_AreScored(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, cluster, 0)
		observe := func(latency float64) (v hawser.MetricVerdict) {
			t.Helper()
			a.call("POST", "/v1/metrics/crew/b", fmt.Sprintf(`{"metrics":{"latency":%v}}`, latency)).want(t, 200, "").decode(t, &v)
			return v
		}
		list := func(query string) string {
			t.Helper()
			var out struct {
				Anomalies []struct{ Agent, Detector, What string }
			}
			a.call("GET", "/v1/anomalies"+query, "").want(t, 200, "").decode(t, &out)
			return fmt.Sprint(out.Anomalies)
		}
		if v := observe(9000); v.Judged {
			t.Errorf("the first set: %+v", v)
		}
		a.call("PUT", "/v1/state/crew/a", "1").want(t, 201, "")
		agent := cluster.Client().Agent("crew/b")
		if odd := teach(t, agent, 300, 200); odd > 0 || list("") != "[]" {
			t.Errorf("%d usual sets are odd: %s", odd, list(""))
		}
		for _, latency := range []float64{4000, 700} {
			if v := observe(latency); !v.Judged || !strings.HasPrefix(v.Odd, fmt.Sprintf("latency is %v, its median ", latency)) {
				t.Errorf("an outlier: %+v", v)
			}
			teach(t, agent, 50, 200)
		}
		for _, query := range []string{"", "?only_metrics=true", "?agent=crew/b", "?prefix=crew"} {
			if got := list(query); !strings.HasPrefix(got, "[{crew/b metrics 2 sets of metrics were anomalous, most recently: latency is 700") ||
				!strings.Contains(got, "the most anomalous: latency is 4000") {
				t.Errorf("%q lists %s", query, got)
			}
		}
		if got := list("?prefix=cr") + list("?namespace=other"); got != "[][]" {
			t.Errorf("elsewhere: %s", got)
		}
		if first, later := teach(t, agent, 100, 1000), teach(t, agent, 100, 1000); first < 25 || later > 0 {
			t.Errorf("after a change %d sets are odd, and then %d", first, later)
		}
		for _, bad := range []string{
			`{}`, `{"metrics":{}}`, `{"metrics":{"":1}}`, `{"metrics":{"a\n":1}}`, `{"metrics":{"a":"1"}}`, `{"metrics":{"a":1e999}}`,
			`{"metrics":{"a":null}}`,
		} {
			a.call("POST", "/v1/metrics/crew/b", bad).want(t, 400, "invalid")
		}
	})
}

// Claim: a new leader scores metrics with the data that the old leader collected.
func TestMetrics_OutliveTheLeader(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 3, simtest.InMemory)
		agent := cluster.Client().Agent("a")
		teach(t, agent, 50, 200)
		cluster.KillLeader()
		var verdicts []hawser.MetricVerdict
		cluster.Eventually("a new leader", func() (err error) {
			verdicts, err = agent.ObserveMetrics(t.Context(), map[string]float64{"latency": 4000})
			return err
		})
		if !strings.HasPrefix(verdicts[0].Odd, "latency is 4000") {
			t.Errorf("%+v", verdicts)
		}
	})
}
