// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// HealthReport is a health report together with the reporting instance.
type HealthReport struct {
	Lease hawser.LeaseID
	Agent hawser.AgentID
	// Token is set only in responses. It is the claim's fencing token, or 0 while the instance
	// waits for the claim.
	Token uint64
	hawser.HealthReport
}

// HealthReportToProto returns r as a message.
func HealthReportToProto(r HealthReport) *hawserv1.HealthReport {
	m := &hawserv1.HealthReport{
		Lease: r.Lease[:], Agent: AgentToProto(r.Agent), Token: r.Token, Steps: r.Steps, Waiting: r.Waiting,
		Problem: r.Problem, Observed: r.Observed, Odd: r.Odd, LastOdd: r.LastOdd, Yield: r.Yield, WaitsFor: r.WaitsFor,
		Warnings: r.Warnings,
	}
	if r.Limit > 0 {
		m.Limit = durationpb.New(r.Limit)
	}
	if r.Took > 0 {
		m.Took = durationpb.New(r.Took)
	}
	for _, metric := range r.Metrics {
		m.Metrics = append(m.Metrics, &hawserv1.Metric{Name: metric.Name, Value: metric.Value})
	}
	return m
}

// HealthReportFromProto validates and converts a health report in a request. Its texts may still contain
// secrets. Errors match hawser.ErrInvalid.
func HealthReportFromProto(m *hawserv1.HealthReport) (HealthReport, error) {
	lease, err := LeaseFromProto(m.GetLease())
	if err != nil {
		return HealthReport{}, err
	}
	agent, err := AgentFromProto(m.GetAgent())
	if err != nil {
		return HealthReport{}, err
	}
	r := healthReport(m)
	r.Lease, r.Agent = lease, agent
	if why := badReport(&r.HealthReport); why != "" {
		return HealthReport{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "health report", Key: agent.String(), Msg: why}
	}
	return r, nil
}

// healthReport converts the report's fields without validating them. It omits the lease and agent.
func healthReport(m *hawserv1.HealthReport) HealthReport {
	r := HealthReport{
		Token: m.GetToken(),
		Steps: m.GetSteps(), Waiting: m.GetWaiting(), Problem: m.GetProblem(), Limit: max(m.GetLimit().AsDuration(), 0), Took: max(m.GetTook().AsDuration(), 0),
		Observed: m.GetObserved(), Odd: m.GetOdd(), LastOdd: m.GetLastOdd(), Yield: m.GetYield(), WaitsFor: m.GetWaitsFor(),
		Warnings: slices.Clone(m.GetWarnings()),
	}
	for _, metric := range m.GetMetrics() {
		r.Metrics = append(r.Metrics, hawser.Metric{Name: metric.GetName(), Value: metric.GetValue()})
	}
	return r
}

func badReport(r *hawser.HealthReport) string {
	if len(r.Warnings) > hawser.MaxWarnings {
		return fmt.Sprintf("%d warnings, the limit is %d", len(r.Warnings), hawser.MaxWarnings)
	}
	for _, text := range append([]string{r.Problem, r.LastOdd, r.WaitsFor}, r.Warnings...) {
		if len(text) > hawser.MaxProblem || !utf8.ValidString(text) {
			return fmt.Sprintf("invalid text of %d bytes: it must be valid UTF-8 of at most %d bytes", len(text), hawser.MaxProblem)
		}
	}
	if len(r.Metrics) > hawser.MaxMetrics {
		return fmt.Sprintf("%d metrics, the limit is %d", len(r.Metrics), hawser.MaxMetrics)
	}
	for _, m := range r.Metrics {
		if m.Name == "" || len(m.Name) > hawser.MaxMetricName || !utf8.ValidString(m.Name) || math.IsNaN(m.Value) || math.IsInf(m.Value, 0) {
			return "a metric's name is empty or too long, or its value is not a finite number"
		}
	}
	return ""
}

// CheckMetricSet validates a set of metrics as the cluster does. Errors match hawser.ErrInvalid.
func CheckMetricSet(agent hawser.AgentID, set map[string]float64) error {
	why := ""
	for name, value := range set {
		switch {
		case len(name) > hawser.MaxMetricName || name == "" || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
			why = fmt.Sprintf("invalid metric name %.80q; use 1 to %d bytes without control characters", name, hawser.MaxMetricName)
		case math.IsNaN(value) || math.IsInf(value, 0):
			why = fmt.Sprintf("metric %q is %v; omit values that are not finite numbers", name, value)
		}
	}
	if len(set) == 0 || len(set) > hawser.MaxSetMetrics {
		why = fmt.Sprintf("a set has %d metrics, expected 1 to %d", len(set), hawser.MaxSetMetrics)
	}
	if why == "" {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeInvalid, Op: "observe", Key: agent.String(), Msg: why}
}

// InstanceHealthToProto returns h as a message.
func InstanceHealthToProto(h hawser.InstanceHealth) *hawserv1.InstanceHealth {
	m := &hawserv1.InstanceHealth{
		Report:   HealthReportToProto(HealthReport{Lease: h.Lease, Agent: h.Agent, Token: h.Token, HealthReport: h.Report}),
		Instance: h.Instance, State: hawserv1.HealthState(h.State), Reasons: h.Reasons, Trend: hawserv1.HealthState(h.Trend.State),
		Sample: uint32(h.Trend.Sample), Share: h.Trend.Share, AtLeast: h.Trend.AtLeast, Age: durationpb.New(h.Age), Idle: durationpb.New(h.Idle),
	}
	for _, r := range h.Results {
		m.Results = append(m.Results, &hawserv1.HealthResult{Age: durationpb.New(r.Age), Problem: r.Problem, Took: durationpb.New(r.Took)})
	}
	return m
}

// InstanceHealthFromProto converts an instance's health in a response.
func InstanceHealthFromProto(m *hawserv1.InstanceHealth) hawser.InstanceHealth {
	r := healthReport(m.GetReport())
	h := hawser.InstanceHealth{
		Agent: agentFromNode(m.GetReport().GetAgent()), Lease: leaseFromNode(m.GetReport().GetLease()), Instance: m.GetInstance(), Token: r.Token,
		State: healthState(m.GetState()), Reasons: m.GetReasons(), Age: m.GetAge().AsDuration(), Idle: m.GetIdle().AsDuration(), Report: r.HealthReport,
		Trend: hawser.HealthTrend{State: healthState(m.GetTrend()), Sample: int(m.GetSample()), Share: m.GetShare(), AtLeast: m.GetAtLeast()},
	}
	for _, r := range m.GetResults() {
		h.Results = append(h.Results, hawser.HealthResult{Age: r.GetAge().AsDuration(), Problem: r.GetProblem(), Took: r.GetTook().AsDuration()})
	}
	return h
}

// healthState converts s. States added by newer nodes become HealthUnknown.
func healthState(s hawserv1.HealthState) hawser.HealthState {
	if s < 0 || s > hawserv1.HealthState_HEALTH_STATE_HEALTHY {
		return hawser.HealthUnknown
	}
	return hawser.HealthState(s)
}

// FindingsToProto returns f as a message.
func FindingsToProto(f hawser.AgentFindings) *hawserv1.AgentFindings {
	m := &hawserv1.AgentFindings{Agent: AgentToProto(f.Agent)}
	for _, found := range f.Findings {
		m.Findings = append(m.Findings, &hawserv1.Finding{Detector: found.Detector, What: found.What, Since: timestamppb.New(found.Since)})
	}
	return m
}

// FindingsFromProto converts an agent's findings in a response.
func FindingsFromProto(m *hawserv1.AgentFindings) hawser.AgentFindings {
	f := hawser.AgentFindings{Agent: agentFromNode(m.GetAgent())}
	for _, found := range m.GetFindings() {
		f.Findings = append(f.Findings, hawser.Finding{Detector: found.GetDetector(), What: found.GetWhat(), Since: timeFromProto(found.GetSince())})
	}
	return f
}
