// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Health lists the health of the instances that own or wait for agents under prefix ("" for the
// whole namespace). The list is sorted by agent name, with the owner first. It includes only
// instances that send reports; see [Reports]. The leader keeps this data only in memory, so every
// state is initially unknown after a leader change.
func (c *Client) Health(ctx context.Context, prefix string) iter.Seq2[hawser.InstanceHealth, error] {
	return list(readOptions{}, func(limit uint32, token string) ([]hawser.InstanceHealth, string, error) {
		resp, err := c.listHealth(ctx, &hawserv1.ListHealthRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token}, prefix)
		return convert(resp.GetInstances(), wire.InstanceHealthFromProto), resp.GetNextPageToken(), err
	})
}

// Health returns the health of the agent's instances with their recent results, the owner first.
// See [Client.Health].
func (a *Agent) Health(ctx context.Context) ([]hawser.InstanceHealth, error) {
	if a.err != nil {
		return nil, a.err
	}
	resp, err := a.client.listHealth(ctx, &hawserv1.ListHealthRequest{Namespace: a.id.Namespace, Name: a.id.Name}, a.id.String())
	if err != nil {
		return nil, err
	}
	return convert(resp.GetInstances(), wire.InstanceHealthFromProto), nil
}

func (c *Client) listHealth(ctx context.Context, req *hawserv1.ListHealthRequest, key string) (*hawserv1.ListHealthResponse, error) {
	return hawserv1.NewHealthClient(c.read("health", key, readOptions{})).ListHealth(ctx, req)
}

// Findings lists the anomalies that the cluster has detected in the agents under prefix ("" for the
// whole namespace). The cluster examines the cadence of saves, the growth and repetition of states,
// effects and metrics. Agents without findings are omitted.
func (c *Client) Findings(ctx context.Context, prefix string) iter.Seq2[hawser.AgentFindings, error] {
	return c.findings(ctx, prefix, false)
}

// ActiveFindings is like [Client.Findings], but skips the agents that have no owner, no anomalous
// metrics and no version from the last hour. It is much faster if most agents are idle.
func (c *Client) ActiveFindings(ctx context.Context, prefix string) iter.Seq2[hawser.AgentFindings, error] {
	return c.findings(ctx, prefix, true)
}

func (c *Client) findings(ctx context.Context, prefix string, onlyActive bool) iter.Seq2[hawser.AgentFindings, error] {
	return list(readOptions{}, func(limit uint32, token string) ([]hawser.AgentFindings, string, error) {
		req := &hawserv1.ListFindingsRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token, OnlyActive: onlyActive}
		resp, err := c.listFindings(ctx, req, prefix)
		return convert(resp.GetAgents(), wire.FindingsFromProto), resp.GetNextPageToken(), err
	})
}

// Findings returns the anomalies that the cluster has detected in the agent, usually none. See
// [Client.Findings].
func (a *Agent) Findings(ctx context.Context) ([]hawser.Finding, error) {
	if a.err != nil {
		return nil, a.err
	}
	resp, err := a.client.listFindings(ctx, &hawserv1.ListFindingsRequest{Namespace: a.id.Namespace, Name: a.id.Name}, a.id.String())
	if err != nil || len(resp.GetAgents()) == 0 {
		return nil, err
	}
	return wire.FindingsFromProto(resp.GetAgents()[0]).Findings, nil
}

func (c *Client) listFindings(ctx context.Context, req *hawserv1.ListFindingsRequest, key string) (*hawserv1.ListFindingsResponse, error) {
	return hawserv1.NewHealthClient(c.readAnywhere("findings", key)).ListFindings(ctx, req)
}

// ObserveMetrics sends up to hawser.MaxMetricSets sets of metrics, oldest first, and returns a
// verdict for each. The cluster compares each set with the agent's earlier sets, and stores it. The
// agent need not exist, and no claim is needed. [Client.Findings] lists an anomalous set for an
// hour. If a response is lost, the sets may be stored twice.
func (a *Agent) ObserveMetrics(ctx context.Context, sets ...map[string]float64) ([]hawser.MetricVerdict, error) {
	if a.err != nil {
		return nil, a.err
	}
	req := &hawserv1.ObserveMetricsRequest{Agent: wire.AgentToProto(a.id)}
	for _, set := range sets {
		if err := wire.CheckMetricSet(a.id, set); err != nil {
			return nil, err
		}
		req.Sets = append(req.Sets, &hawserv1.MetricSet{Values: set})
	}
	resp, err := hawserv1.NewHealthClient(a.client.change("observe", a.id.String())).ObserveMetrics(ctx, req)
	return convert(resp.GetVerdicts(), func(v *hawserv1.MetricVerdict) hawser.MetricVerdict {
		return hawser.MetricVerdict{Judged: v.GetJudged(), Odd: v.GetOdd()}
	}), err
}

// UsualMetrics returns the sets of metrics with which the cluster compares the agent's next set,
// oldest first.
func (a *Agent) UsualMetrics(ctx context.Context) ([]map[string]float64, error) {
	if a.err != nil {
		return nil, a.err
	}
	req := &hawserv1.UsualMetricsRequest{Agent: wire.AgentToProto(a.id)}
	resp, err := hawserv1.NewHealthClient(a.client.read("usual metrics", a.id.String(), readOptions{})).UsualMetrics(ctx, req)
	return convert(resp.GetSets(), (*hawserv1.MetricSet).GetValues), err
}

// Note records an event of the agent that happened outside the cluster. It is meant for runtimes
// and supervisors. kind is hawser.EventRuntimeStateBad, which refers to version, or
// hawser.EventRuntimeRecovery. A long reason is truncated. If a response is lost, the event may be
// recorded twice.
func (a *Agent) Note(ctx context.Context, kind hawser.EventKind, version uint64, reason string) error {
	if a.err != nil {
		return a.err
	}
	req := &hawserv1.NoteRequest{
		Agent: wire.AgentToProto(a.id), Kind: uint32(kind), Number: version, Instance: a.client.cfg.Instance, Reason: truncate(reason, hawser.MaxProblem), Generation: a.client.generation.Load(),
	}
	_, err := hawserv1.NewHealthClient(a.client.change("note", a.id.String())).Note(ctx, req)
	return err
}

// ReportStepError records cause as the agent's [hawser.LastError], without its recognizable secrets. The runners
// of package agent call it when a step fails. Below feature level 11, the error matches hawser.ErrUnimplemented.
func (c *Claim) ReportStepError(ctx context.Context, cause error) error {
	if err := c.check(); err != nil {
		return err
	}
	a := c.agent
	if cause == nil {
		return hawser.Errorf(hawser.CodeInvalid, "report step error", a.id.String(), "the error is nil")
	}
	text := truncate(config.RedactError(cause.Error()), wire.MaxStepError)
	req := &hawserv1.ReportStepErrorRequest{Agent: wire.AgentToProto(a.id), Fence: c.grant.GetToken(), Text: text}
	_, err := hawserv1.NewHealthClient(a.client.change("report step error", a.id.String())).ReportStepError(ctx, req)
	return err
}

const (
	// reportInterval is the maximum interval between renewals that carry reports.
	reportInterval = time.Second
	// maxReports and maxReported limit the number and the total bytes of the health reports in one
	// renewal message.
	maxReports  = 1024
	maxReported = 256 << 10
)

// Reporter sends an instance's health reports to the cluster with the renewals of its claim,
// starting when the instance begins to wait for the agent. See [Reports]. The zero value is ready
// to use. A Reporter is safe for concurrent use.
type Reporter struct {
	// redacting guards the last redaction of each text. A renewal never takes this lock.
	redacting                    sync.Mutex
	problem, waitsFor, lastStall redaction
	warnings                     [hawser.MaxWarnings]redaction

	mu     sync.Mutex
	report hawser.HealthReport
	fresh  bool
	// stall describes a participant's callback that blocks the agent, or is empty.
	stall string
}

// Set queues a report, which is sent once, within about a second. It replaces any unsent report.
// Long texts are truncated, and metrics without a name or a finite value are dropped.
func (r *Reporter) Set(report hawser.HealthReport) {
	r.redact(&report)
	report.LastOdd = truncate(report.LastOdd, hawser.MaxProblem)
	report.Metrics = reportable(report.Metrics)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report, r.fresh = report, true
}

// redact replaces the texts of report with redacted copies, and keeps the last warnings that fit.
func (r *Reporter) redact(report *hawser.HealthReport) {
	r.redacting.Lock()
	defer r.redacting.Unlock()
	report.Problem = r.problem.of(report.Problem)
	report.WaitsFor = r.waitsFor.of(report.WaitsFor)
	var kept []string
	for i, warning := range report.Warnings[max(len(report.Warnings)-hawser.MaxWarnings, 0):] {
		kept = append(kept, r.warnings[i].of(warning))
	}
	report.Warnings = kept
}

// redaction remembers the last text that was redacted. Redaction is slow, and an instance repeats its texts
// every second.
type redaction struct{ text, result string }

// of returns text without secrets, and truncated for a report.
func (r *redaction) of(text string) string {
	if text != r.text {
		// Redact first: a secret that is cut off may not be recognizable.
		r.text, r.result = text, truncate(config.RedactError(text), hawser.MaxProblem)
	}
	return r.result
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
	report := r.report
	report.Problem = cmp.Or(report.Problem, r.stall)
	return report
}

// setStall sets the problem of all reports that have none of their own.
func (r *Reporter) setStall(problem string) {
	r.redacting.Lock()
	problem = r.lastStall.of(problem)
	r.redacting.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fresh = r.fresh || problem != "" || r.stall != ""
	r.stall = problem
}

// Reports makes the client send the health reports of r while it waits for or holds the claim. A
// reporter can be used with only one claim at a time. Locks ignore this option.
func Reports(r *Reporter) HoldOption { return func(o *holdOptions) { o.reporter = r } }

// agentReporter associates a reporter with its agent.
type agentReporter struct {
	agent    hawser.AgentID
	reporter *Reporter
}

// report sends the health reports of r with the lease's renewals, until stop is called or the claim
// ends.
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

// hasReporters reports whether any [Reporter] sends health reports with the lease's renewals.
func (l *lease) hasReporters() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.reporting) > 0
}

// addReports adds the lease's unsent health reports to a renewal request, and reports whether all
// of them fit.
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
