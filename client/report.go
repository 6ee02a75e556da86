// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// reportInterval is the maximum interval between renewals that carry reports.
	reportInterval = time.Second
	// maxReports and maxReported limit the number and the total bytes of the reports in one
	// message.
	maxReports  = 1024
	maxReported = 256 << 10
)

// Reporter sends an instance's health reports to the cluster with the renewals of its claim,
// starting when the instance begins to wait for the agent. See [Reports]. The zero value is ready
// to use. A Reporter is safe for concurrent use.
type Reporter struct {
	mu     sync.Mutex
	report hawser.HealthReport
	fresh  bool
}

// Set queues a report, which is sent once, within about a second. It replaces any unsent report.
// Long texts are truncated, and metrics without a name or a finite value are dropped.
func (r *Reporter) Set(report hawser.HealthReport) {
	report.Problem, report.LastOdd = truncate(report.Problem, hawser.MaxProblem), truncate(report.LastOdd, hawser.MaxProblem)
	report.WaitsFor = truncate(report.WaitsFor, hawser.MaxProblem)
	report.Metrics = reportable(report.Metrics)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report, r.fresh = report, true
}

// reportable returns a copy of the metrics that the cluster accepts.
func reportable(metrics []hawser.Metric) (list []hawser.Metric) {
	for _, m := range metrics {
		m.Name = truncate(m.Name, hawser.MaxMetricName)
		if m.Name != "" && !math.IsNaN(m.Value) && !math.IsInf(m.Value, 0) && len(list) < hawser.MaxMetrics {
			list = append(list, m)
		}
	}
	return list
}

// truncate returns text as valid UTF-8, truncated to limit bytes.
func truncate(text string, limit int) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit], "")
	}
	return text
}

func (r *Reporter) isFresh() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fresh
}

func (r *Reporter) take() hawser.HealthReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fresh = false
	return r.report
}

// Reports sends the reports of r while the claim is queued or held. A reporter serves one claim at
// a time. Locks ignore this option.
func Reports(r *Reporter) HoldOption { return func(o *holdOptions) { o.reporter = r } }

// agentReporter associates a reporter with its agent.
type agentReporter struct {
	agent    hawser.AgentID
	reporter *Reporter
}

// report sends the reports of r with the lease's renewals, until stop is called or the hold ends.
func (h *hold) report(r *Reporter) (stop func()) {
	if r == nil || h.lease == nil {
		return func() {}
	}
	l, added := h.lease, &agentReporter{agent: h.resource.Name, reporter: r}
	l.mu.Lock()
	l.reporting = append(l.reporting, added)
	l.mu.Unlock()
	remove := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if i := slices.Index(l.reporting, added); i >= 0 {
			l.reporting = slices.Delete(l.reporting, i, i+1)
		}
	}
	ended := context.AfterFunc(h.ctx, remove)
	return func() {
		if ended() {
			remove()
		}
	}
}

// Report sends the reports of r until stop is called. Use it for a claim that was acquired without
// the [Reports] option.
func (c *Claim) Report(r *Reporter) (stop func()) { return c.report(r) }

// hasReporters reports whether the lease has any reporter.
func (l *lease) hasReporters() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.reporting) > 0
}

// addReports adds the lease's unsent reports to a renewal, and reports whether all of them fit.
func (l *lease) addReports(req *hawserv1.KeepAliveRequest, size *int) (all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.reporting {
		if !r.reporter.isFresh() {
			continue
		}
		if len(req.GetReports()) >= maxReports || *size >= maxReported {
			return false
		}
		m := wire.HealthReportToProto(wire.HealthReport{Lease: l.id, Agent: r.agent, HealthReport: r.reporter.take()})
		req.Reports = append(req.Reports, m)
		*size += proto.Size(m)
	}
	return true
}
