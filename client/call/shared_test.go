// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/hawsertest"
)

// boardOf returns the board of a new instance.
func boardOf(t *testing.T, cluster *hawsertest.Cluster) *call.Board {
	t.Helper()
	c, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}})
	if err != nil {
		t.Fatal(err)
	}
	b := call.NewBoard(c, "crew/breakers", slog.New(slog.DiscardHandler))
	t.Cleanup(func() { b.Close(); _ = c.Close() })
	return b
}

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !is(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within 30 s: %s", what)
		}
	}
}

// Claim: once one instance finds that a target fails, the other instances avoid the target until an
// instance reports that it works again. This includes instances that never called the target or
// that start later.
func TestBoard_TwoInstances(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	first, second := boardOf(t, cluster), boardOf(t, cluster)
	of := func(b *call.Board) *call.Policy {
		return policy(t, one, func(c *call.Config) { c.Shared, c.OpenFor = b, time.Hour })
	}
	a, b := of(first), of(second)
	breakOpen(t, a, "model")
	refused := func(p *call.Policy) func() bool {
		return func() bool { _, err := call.Do(t.Context(), p, "model", works); return errors.Is(err, call.ErrOpen) }
	}
	eventually(t, "the other one leaves it alone", refused(b))
	eventually(t, "so does one that comes later", refused(of(boardOf(t, cluster))))
	if _, err := call.Do(t.Context(), b, "tool", works); err != nil {
		t.Errorf("another target: %v", err)
	}
	first.Publish(call.SharedState{Target: "model", State: call.Closed})
	eventually(t, "the other one calls it again", func() bool { return !refused(b)() })
}

// Claim: after concurrent updates, the board contains the newest state of every target.
func TestBoard_AllAtOnce(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	boards := []*call.Board{boardOf(t, cluster), boardOf(t, cluster), boardOf(t, cluster)}
	until := time.Now().Add(time.Hour).UTC().Round(0)
	var group sync.WaitGroup
	for i, b := range boards {
		group.Go(func() {
			for n := range 20 {
				b.Publish(call.SharedState{Target: fmt.Sprint(i, "-", n%10), State: call.Open, Until: until.Add(time.Duration(n))})
			}
		})
	}
	group.Wait()
	for _, b := range boards {
		eventually(t, "all is there", func() bool {
			for i := range boards {
				for n := range 10 {
					if s := b.Load(fmt.Sprint(i, "-", n)); s.State != call.Open || !s.Until.Equal(until.Add(time.Duration(n+10))) {
						return false
					}
				}
			}
			return true
		})
	}
}

// Claim: Report adds as many breaker states as fit into a health report, and adds closed breakers
// last.
func TestPolicy_Report(t *testing.T) {
	p := policy(t, one)
	for n := range hawser.MaxMetrics {
		if _, err := call.Do(t.Context(), p, fmt.Sprintf("%02d", n), works); err != nil {
			t.Fatal(err)
		}
	}
	long := strings.Repeat("model", 20)
	breakOpen(t, p, long)
	r := hawser.HealthReport{Metrics: []hawser.Metric{{Name: "tokens", Value: 7}}}
	p.Report(&r)
	if len(r.Metrics) != hawser.MaxMetrics || r.Metrics[0].Name != "tokens" || r.Metrics[1] != (hawser.Metric{Name: ("breaker " + long)[:hawser.MaxMetricName], Value: 1}) ||
		r.Metrics[2] != (hawser.Metric{Name: "breaker 00"}) {
		t.Errorf("metrics %+v", r.Metrics)
	}
}
