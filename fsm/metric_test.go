// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/metric"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// metricKeys counts the keys of all metrics and their bytes.
func (d *driver) metricKeys() (keys, bytes int) {
	d.view(func(v *View) {
		err := v.Tx().Scan([]byte{table.PrefixMetric}, []byte{table.PrefixMetric + 1}, func(key, value []byte) (bool, error) {
			keys, bytes = keys+1, bytes+len(key)+len(value)
			return true, nil
		})
		if err != nil {
			d.tb.Fatal(err)
		}
	})
	return keys, bytes
}

func (d *driver) metricSets(id hawser.AgentID) (sets []metric.Set) {
	d.view(func(v *View) {
		var err error
		if sets, err = metric.Sets(v.Tx(), id); err != nil {
			d.tb.Fatal(err)
		}
	})
	return sets
}

// Claim: the machine keeps an agent's newest 500 metric sets, in order. An agent counts as
// anomalous for an hour after an anomalous set. Deleting the agent removes all of its metrics.
func TestMetrics_NewestAreKept(t *testing.T) {
	d, id := newDriver(t), inDefault("crew/a")
	d.now = int64(1e18)
	d.must(&RaiseLevel{Level: table.Level3})
	saved := d.save(id)
	for n := range 620 {
		d.now += int64(time.Minute)
		d.must(&metric.Observe{Agent: id, Why: "why", Sets: []metric.Set{{Odd: n == 600, Values: map[string]float64{"n": float64(n)}}}})
	}
	if sets := d.metricSets(id); len(sets) != 500 || sets[0].Values["n"] != 120 || sets[499].Values["n"] != 619 || !sets[480].Odd {
		t.Errorf("%d sets: %v", len(sets), sets)
	}
	for later, want := range map[time.Duration][]string{0: {"crew/a"}, time.Hour: nil} {
		d.view(func(v *View) {
			if got, err := metric.AnomalousAgents(v.Tx(), "default", "crew", "", "", 10, d.now+int64(later)); err != nil || !slices.Equal(got, want) {
				t.Errorf("%v later: %q, %v", later, got, err)
			}
		})
	}
	if res := d.results(&metric.Observe{Agent: id})[0]; res.Err == nil || res.Revision != saved.Revision {
		t.Errorf("a command without sets: %+v", res)
	}
	d.must(&history.Delete{Agent: id, Request: history.Request{Nonce: hawser.Nonce{9}, Seen: 1}})
	if keys, _ := d.metricKeys(); keys != 0 {
		t.Errorf("%d keys are left", keys)
	}
}

// Claim: the metrics of a namespace take 64 MiB at most. The agent that was idle for longest loses its
// sets, and other namespaces lose none.
func TestMetrics_EvictsIdleAgents(t *testing.T) {
	testutil.Medium(t)
	d, apart := newDriver(t), hawser.AgentID{Namespace: "other", Name: "a"}
	d.now = int64(1e18)
	d.must(&RaiseLevel{Level: table.Level3})
	sets := slices.Repeat([]metric.Set{{Values: map[string]float64{strings.Repeat("n", 5000): 1}}}, 50)
	d.must(&metric.Observe{Agent: apart, Sets: sets[:1]})
	for n := range 300 {
		d.now += int64(time.Minute)
		d.must(&metric.Observe{Agent: inDefault(fmt.Sprint(n)), Sets: sets})
		d.must(&metric.Observe{Agent: inDefault("busy"), Sets: sets[:1]})
	}
	if _, bytes := d.metricKeys(); bytes > 64<<20 || bytes < 63<<20 {
		t.Errorf("they take %d bytes", bytes)
	}
	for id, want := range map[hawser.AgentID]int{inDefault("0"): 0, inDefault("100"): 50, inDefault("299"): 50, inDefault("busy"): 300, apart: 1} {
		if got := len(d.metricSets(id)); got != want {
			t.Errorf("%s has %d sets, want %d", id, got, want)
		}
	}
}
