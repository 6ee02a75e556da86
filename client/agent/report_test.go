// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"cmp"
	"context"
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/anomaly"
	"github.com/hawserdb/hawser/client/health"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// instance returns a client that represents one process.
func instance(t *testing.T, cluster *hawsertest.Cluster, name string) *client.Client {
	t.Helper()
	var endpoints []string
	for i := range cluster.Size() {
		endpoints = append(endpoints, cluster.Endpoint(i))
	}
	c, err := simtest.Client(client.Config{Endpoints: endpoints, Instance: name})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// failableMonitor returns a monitor whose check fails while the returned flag is set.
func failableMonitor(t *testing.T) (*health.Monitor, *atomic.Bool) {
	t.Helper()
	var ill atomic.Bool
	m, err := health.Start(health.Config{Checks: []health.Check{{
		Name: "lung", Interval: 100 * time.Millisecond, Limits: health.Limits{Failures: 1}, Run: func(ctx context.Context) error {
			health.Measured(ctx, "breaths", 12)
			if ill.Load() {
				return errors.New("short of breath")
			}
			return nil
		},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m, &ill
}

// idle is a step that sleeps briefly.
func idle(ctx context.Context, _ *agent.Turn[tally]) error {
	select {
	case <-time.After(100 * time.Millisecond):
	case <-ctx.Done():
	}
	return nil
}

// stateOf returns the health of one instance of an agent.
func stateOf(t *testing.T, c *client.Client, name, instance string) hawser.InstanceHealth {
	t.Helper()
	list, err := c.Agent(name).Health(t.Context())
	if err != nil && !errors.Is(err, hawser.ErrUnavailable) {
		t.Fatal(err)
	}
	for _, h := range list {
		if h.Instance == instance {
			return h
		}
	}
	return hawser.InstanceHealth{}
}

func ownerOf(t *testing.T, c *client.Client, name string) string {
	t.Helper()
	h, err := c.Agent(name).Owner(t.Context())
	if err != nil || len(h.Holders) == 0 {
		return ""
	}
	return h.Holders[0].Instance
}

// Claim: instances send reports with their keep-alives, the leader evaluates them, and each change
// is logged as an event. After a leader change, all health starts as unknown.
func TestReport_EvaluatedByLeader(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 3, simtest.InMemory)
		c := cluster.Client()
		monitor, ill := failableMonitor(t)
		cfg, _ := config("a", func(cfg *agent.Config[tally]) {
			cfg.Health = monitor
			cfg.Report = func(r *hawser.HealthReport) { r.Metrics = []hawser.Metric{{Name: "tokens", Value: 7}} }
		})
		start(t, instance(t, cluster, "worker"), cfg, idle)
		metrics := []hawser.Metric{{Name: "tokens", Value: 7}, {Name: "lung breaths", Value: 12}}
		eventually(t, "it reports", func() bool {
			h := stateOf(t, c, "a", "worker")
			return h.Report.Steps > 0 && len(h.Results) > 1 && slices.Equal(h.Report.Metrics, metrics) && h.State == hawser.HealthUnknown && h.Token != 0
		})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		changed := make(chan hawser.Event, 1)
		go func() {
			for b, err := range c.Watch(ctx, client.Name("a"), client.Kinds(hawser.EventHealthChanged)) {
				if err == nil && len(b.Events) > 0 {
					changed <- b.Events[0]
					return
				}
			}
		}()
		ill.Store(true)
		eventually(t, "it is unhealthy", func() bool {
			h := stateOf(t, c, "a", "worker")
			return h.State == hawser.HealthUnhealthy && strings.Contains(h.Reasons[0], "failures in a row: lung: ")
		})
		eventually(t, "the log says so", func() bool {
			h, err := c.Agent("a").Owner(t.Context())
			return err == nil && len(h.Holders) == 1 && h.Holders[0].Health == hawser.HealthUnhealthy
		})
		select {
		case e := <-changed:
			if hawser.HealthState(e.Number) != hawser.HealthUnhealthy || e.Instance != "worker" || !strings.Contains(e.Reason, "short of breath") {
				t.Errorf("%+v", e)
			}
		case <-ctx.Done():
			t.Error("no event")
		}
		cluster.KillLeader()
		eventually(t, "a new leader judges anew", func() bool {
			list, err := c.Agent("a").Health(t.Context())
			return err == nil && len(list) == 1 && list[0].State == hawser.HealthUnknown && len(list[0].Results) < 3
		})
		eventually(t, "it is unhealthy again", func() bool { return stateOf(t, c, "a", "worker").State == hawser.HealthUnhealthy })
	})
}

// Claim: the healthier of two waiting instances gets the agent, even if the other has waited
// longer. An unhealthy owner that has opted in is replaced.
func TestReport_PromotesTheHealthiest(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 3, simtest.InMemory)
		c := cluster.Client()
		yield := func(m *health.Monitor) func(*agent.Config[tally]) {
			return func(cfg *agent.Config[tally]) { // a busy machine may stall for a second
				cfg.Health, cfg.Yield, cfg.TTL = m, true, hawser.DefaultTTL
			}
		}
		first, firstIll := failableMonitor(t)
		cfg, _ := config("a", yield(first))
		start(t, instance(t, cluster, "first"), cfg, idle)
		eventually(t, "the first owns it", func() bool { return ownerOf(t, c, "a") == "first" })
		second, secondIll := failableMonitor(t)
		cfg, _ = config("a", yield(second))
		start(t, instance(t, cluster, "second"), cfg, idle)
		eventually(t, "the second waits", func() bool { return stateOf(t, c, "a", "second").Report.Waiting })
		third, _ := failableMonitor(t)
		cfg, _ = config("a", yield(third))
		start(t, instance(t, cluster, "third"), cfg, idle)
		secondIll.Store(true)
		eventually(t, "the leader knows the passives", func() bool {
			return stateOf(t, c, "a", "second").State == hawser.HealthUnhealthy && stateOf(t, c, "a", "third").State == hawser.HealthHealthy
		})
		if owner := ownerOf(t, c, "a"); owner != "first" {
			t.Fatalf("%q owns it before anything is wrong", owner)
		}
		firstIll.Store(true)
		began := time.Now()
		eventually(t, "the third owns it", func() bool { return ownerOf(t, c, "a") == "third" })
		t.Logf("relieved %v after its first failed check", time.Since(began).Round(10*time.Millisecond))
	})
}

// Claim: with Failover, a waiting instance replaces an owner whose step hangs, but not an owner
// whose long step shows progress.
func TestReport_FailsOver(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		failover := func(cfg *agent.Config[tally]) {
			cfg.Failover, cfg.StepLimit, cfg.Grace, cfg.TTL = true, time.Second, time.Millisecond, 20*time.Second
		}
		var hangs atomic.Bool
		cfg, _ := config("works-long", failover)
		start(t, instance(t, cluster, "first"), cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			for ctx.Err() == nil {
				if !hangs.Load() {
					turn.Progress(0)
				}
				time.Sleep(10 * time.Millisecond)
			}
			return ctx.Err()
		})
		eventually(t, "the first owns it", func() bool { return ownerOf(t, c, "works-long") == "first" })
		cfg, _ = config("works-long", failover)
		start(t, instance(t, cluster, "second"), cfg, idle)
		eventually(t, "the second is healthy", func() bool { return stateOf(t, c, "works-long", "second").State == hawser.HealthHealthy })
		if h := stateOf(t, c, "works-long", "first"); ownerOf(t, c, "works-long") != "first" || h.State == hawser.HealthUnhealthy {
			t.Fatalf("a step that shows progress is taken for hung: %+v", h)
		}
		hangs.Store(true)
		eventually(t, "the second owns it", func() bool { return ownerOf(t, c, "works-long") == "second" })
	})
}

// Claim: an invalid metric, such as the mean of no values, is omitted. The other metrics and the
// ownership are unaffected.
func TestReport_BadMetrics(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		cfg, events := config("a", func(cfg *agent.Config[tally]) {
			cfg.Report = func(r *hawser.HealthReport) {
				r.Metrics = append(r.Metrics,
					hawser.Metric{Name: "mean", Value: math.NaN()}, hawser.Metric{Name: "rate", Value: math.Inf(1)}, hawser.Metric{Value: 1},
					hawser.Metric{Name: strings.Repeat("é", hawser.MaxMetricName), Value: 2}, hawser.Metric{Name: "tokens", Value: 7})
			}
		})
		start(t, instance(t, cluster, "worker"), cfg, idle)
		var metrics []hawser.Metric
		eventually(t, "it reports again and again", func() bool {
			h := stateOf(t, cluster.Client(), "a", "worker")
			metrics = h.Report.Metrics
			return len(h.Results) > 2
		})
		if want := []hawser.Metric{{Name: strings.Repeat("é", hawser.MaxMetricName/2), Value: 2}, {Name: "tokens", Value: 7}}; !reflect.DeepEqual(metrics, want) {
			t.Errorf("%+v", metrics)
		}
		if n := len(events.of(agent.Lost)); n > 0 {
			t.Errorf("the ownership was lost %d times", n)
		}
	})
}

// Claim: by default, if a step follows quick steps and shows no progress for too long, the waiting
// instance takes over and finishes the step. A payment effect that takes equally long causes no
// takeover.
func TestReport_LongSilentStepFinishes(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		var paid, worked atomic.Int32
		work := func(ctx context.Context, _ string) ([]byte, error) {
			select {
			case <-time.After(40 * time.Second):
				return nil, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		step := func(ctx context.Context, turn *agent.Turn[tally]) (err error) {
			if turn.State.N++; turn.State.N < 3 {
				return nil
			}
			if turn.Claim().Agent().ID().Name == "pays" {
				paid.Add(1)
				_, err = turn.Effect(ctx, "pay", hawser.OnUnknownAsk, work)
			} else if worked.Add(1) == 1 { // the first attempt blocks until it is canceled, because the takeover may be late on an overloaded machine
				<-ctx.Done()
				err = ctx.Err()
			} else {
				_, err = work(ctx, "")
			}
			return cmp.Or(err, agent.Done)
		}
		for _, name := range []string{"works", "pays"} {
			cfg, _ := config(name, func(cfg *agent.Config[tally]) { cfg.TTL = 20 * time.Second })
			start(t, instance(t, cluster, "first"), cfg, step)
			eventually(t, "the first owns it", func() bool { return ownerOf(t, c, name) == "first" })
			start(t, instance(t, cluster, "second"), cfg, step)
		}
		for name, by := range map[string]string{"works": "second", "pays": "first"} {
			eventually(t, name+" is done", func() bool {
				v, err := c.Agent(name).ShowVersion(t.Context(), 0)
				return err == nil && client.Finished(v)
			})
			if _, v := head(t, c, name); v.Instance != by || paid.Load() != 1 {
				t.Errorf("%s was finished by %s, after %d payments", name, v.Instance, paid.Load())
			}
		}
	})
}

// Claim: an agent whose step continues after the claim was lost is listed as unhealthy, and another
// process can still claim it.
func TestReport_HungAgentStaysListed(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		cfg, _ := config("a", func(cfg *agent.Config[tally]) { cfg.TTL, cfg.Grace = hawser.DefaultTTL, time.Millisecond })
		began, deaf := make(chan struct{}), make(chan struct{})
		defer close(deaf)
		hang := sync.OnceFunc(func() { close(began); <-deaf })
		start(t, instance(t, cluster, "hung"), cfg, func(context.Context, *agent.Turn[tally]) error { hang(); return agent.Done })
		<-began
		if err := c.Agent("a").Unclaim(t.Context(), "as after an outage"); err != nil {
			t.Fatal(err)
		}
		eventually(t, "it is listed", func() bool {
			h := stateOf(t, c, "a", "hung")
			return h.State == hawser.HealthUnhealthy && strings.Contains(h.Report.Problem, "its claim was lost")
		})
		start(t, instance(t, cluster, "next"), cfg, idle)
		eventually(t, "the next owns it", func() bool { return ownerOf(t, c, "a") == "next" })
	})
}

// Claim: a new process's detector starts from the metrics of earlier processes, even if no single
// process observed enough metric sets to start scoring. Method: each run has a new detector and 40
// sets.
func TestRun_DetectorOutlivesItsProcess(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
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
				if sent += count; count > 1 { // wait here until the cluster has the metrics, because Run waits only briefly for that when it ends
					eventually(t, "the cluster has the sets", func() bool {
						sets, _ := cluster.Client().Agent("reader").UsualMetrics(ctx)
						return len(sets) >= min(sent, 80) // expect at most 80 metric sets, because the cluster scores later sets and omits anomalous ones from UsualMetrics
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
