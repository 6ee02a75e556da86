// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/anomaly"
	"github.com/hawserdb/hawser/client/health"
)

const (
	// reportInterval is how often an instance reports its health.
	reportEvery = time.Second
	// anomalyWindow is how long an anomaly stays in the reports.
	oddWithin = 10 * time.Minute
)

// report sends this instance's health to the cluster periodically, until ctx ends.
func (r *runner[S]) report(ctx context.Context, to *client.Reporter) {
	ticker := time.NewTicker(reportEvery)
	defer ticker.Stop()
	for {
		report, checks := r.vitals.report()
		report.Yield = report.Yield || r.cfg.Yield
		if r.cfg.Anomalies != nil {
			addOdd(&report, r.cfg.Anomalies.Summary(time.Now().Add(-oddWithin), time.Time{}))
		}
		if r.cfg.Report != nil {
			r.cfg.Report(&report)
		}
		addMeasured(&report, checks)
		to.Set(report)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// addAnomalies adds the detector's summary to r.
func addOdd(r *hawser.HealthReport, s anomaly.Summary) {
	r.Observed, r.Odd = uint64(s.Count), uint64(s.Anomalies)
	if len(s.Last) > 0 {
		r.LastOdd = s.Last[0].Why()
	}
}

// addMeasured adds the metrics of the checks to r, each named "CHECK METRIC". Metrics beyond the
// limit of a report are not sent.
func addMeasured(r *hawser.HealthReport, checks []health.CheckReport) {
	for _, c := range checks {
		for _, name := range slices.Sorted(maps.Keys(c.Metrics)) {
			r.Metrics = append(r.Metrics, hawser.Metric{Name: c.Name + " " + name, Value: c.Metrics[name]})
		}
	}
}

// report returns the agent's health report and the results of Config.Health. The leader, which
// receives the report, evaluates the duration of steps.
func (v *vitals) report() (hawser.HealthReport, []health.CheckReport) {
	v.mu.Lock()
	r := hawser.HealthReport{
		Steps: v.status.Steps, Waiting: v.status.State != "active" || !v.waiting.IsZero() || v.refused || v.isStalledLocked(), Limit: v.limit, Problem: v.problem,
		WaitsFor: v.waitsForLocked(),
		Yield:    v.habit != nil && !v.refused, // the store would reject the saves of another process too
	}
	if v.byQuiet { // the leader sees only whole steps, not progress within them
		r.Limit = 0
		r.Problem = cmp.Or(r.Problem, v.overdueLocked())
	}
	v.mu.Unlock()
	if v.monitor == nil {
		return r, nil
	}
	checks := v.monitor.Report()
	if problems := checks.Unhealthy(); r.Problem == "" && len(problems) > 0 {
		r.Problem = strings.Join(problems, "; ")
	}
	for _, c := range checks.Checks {
		if c.Last != nil && !c.ReadyOnly {
			r.Took = max(r.Took, c.Last.Took)
		}
	}
	return r, checks.Checks
}

// addChecks sets s.Ready and adds the results of the process's health checks to s.
func (s *Status) checked(m *health.Monitor) {
	s.Ready = (s.State == "waiting" || s.State == "active") && !s.refused && !s.hangs
	if m == nil {
		return
	}
	checks := m.Report()
	s.Ready = s.Ready && checks.Ready
	s.Checks = checks.Checks
	if problems := checks.Unhealthy(); s.Problem == "" && len(problems) > 0 {
		s.Problem = strings.Join(problems, "; ")
	}
}

// recordBadVersion records a bad version in the cluster's event log. A failure is only logged,
// because it must not stop the agent.
func (r *runner[S]) note(ctx context.Context, e Event) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), noteTime)
	defer cancel()
	if err := r.client.Agent(r.cfg.Name).Note(ctx, hawser.EventRuntimeStateBad, e.Version, e.Err.Error()); err != nil {
		r.cfg.Logger.Warn("agent: that a version is bad was not recorded", "agent", r.cfg.Name, "version", e.Version, "error", err)
	}
}

// noteTimeout limits the time spent recording an event.
const noteTime = 2 * time.Second
