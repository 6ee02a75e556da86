// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"fmt"
	"time"
)

// HealthState is the health of an agent's instance. Values are stored and sent over the network:
// append only.
type HealthState uint8

const (
	// HealthUnknown means that there is too little data to evaluate the instance.
	HealthUnknown HealthState = iota
	// HealthUnhealthy means that the instance is failing, or has failed frequently in the recent
	// past.
	HealthUnhealthy
	// HealthDegrading means that the instance has failed occasionally.
	HealthDegrading
	// HealthHealthy means that the instance is working normally.
	HealthHealthy
)

// String returns the name of the state, such as "healthy".
func (s HealthState) String() string {
	switch s {
	case HealthUnknown:
		return "unknown"
	case HealthUnhealthy:
		return "unhealthy"
	case HealthDegrading:
		return "degrading"
	case HealthHealthy:
		return "healthy"
	}
	return fmt.Sprintf("health state %d", uint8(s))
}

// MarshalText implements encoding.TextMarshaler.
func (s HealthState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. Errors match [ErrInvalid].
func (s *HealthState) UnmarshalText(text []byte) error {
	for state := range HealthHealthy + 1 {
		if state.String() == string(text) {
			*s = state
			return nil
		}
	}
	return &Error{Code: CodeInvalid, Op: "health state", Key: shorten(string(text)), Msg: "must be unknown, unhealthy, degrading or healthy"}
}

// Worse returns the worse of two states. Unknown ranks between degrading and healthy.
func (s HealthState) Worse(other HealthState) HealthState {
	rank := [...]int{HealthUnknown: 2, HealthUnhealthy: 0, HealthDegrading: 1, HealthHealthy: 3}
	if s <= HealthHealthy && other <= HealthHealthy && rank[other] < rank[s] {
		return other
	}
	return s
}

// Limits of health reports.
const (
	// MaxProblem is the maximum length in bytes of a report's Problem, LastOdd and WaitsFor, and of
	// each warning.
	MaxProblem = 256
	// MaxWarnings is the maximum number of warnings in a report.
	MaxWarnings = 4
	// MaxMetrics is the maximum number of metrics in a report. MaxMetricName is the maximum length
	// of a metric name in bytes.
	MaxMetrics    = 16
	MaxMetricName = 64
)

// HealthReport is the status that an instance sends with its lease renewals.
type HealthReport struct {
	// Steps counts the steps that the agent has completed. Waiting is set while the agent is not
	// expected to complete a step. If Waiting is not set, Limit is the maximum time allowed between
	// steps; 0 means no limit.
	Steps   uint64
	Waiting bool
	Limit   time.Duration
	// WaitsFor describes what the step is waiting for, if anything: "a message", or the error of an
	// unavailable service. Waiting does not count against the instance's health.
	WaitsFor string
	// Problem describes what is wrong, if anything. Took is the duration of the slowest check.
	Problem string
	Took    time.Duration
	// Metrics are for display. Only the instance itself evaluates them.
	Metrics []Metric
	// Observed is the number of metric sets that the instance recently checked for anomalies. Odd
	// is the number of anomalies that it found, and LastOdd describes the most recent anomaly.
	Observed, Odd uint64
	LastOdd       string
	// Yield asks the leader to hand the agent over to a healthy waiting instance when this instance
	// is unhealthy. The leader skips the handover if this instance shows signs of recovery.
	Yield bool
	// Warnings describes possible mistakes of the program, such as a write that no save contains.
	// They do not count against the instance's health.
	Warnings []string
}

// Metric is a number that an instance reports.
type Metric struct {
	Name  string
	Value float64
}

// HealthTrend summarizes the share of good results within a window.
type HealthTrend struct {
	// State is HealthHealthy if Share is at least 0.95, HealthDegrading if it is at least 0.7, and
	// HealthUnhealthy otherwise. It is HealthUnknown if there are too few results.
	State HealthState `json:"state"`
	// Sample is the number of results. Share is the fraction that was good, or 0 if there are no
	// results.
	Sample int     `json:"sample"`
	Share  float64 `json:"share"`
	// AtLeast is the lower bound of the 95% Wilson confidence interval for Share, or 0 if there are
	// no results. It is far below Share if the sample is small. It assumes independent results,
	// which is not true of sustained failures.
	AtLeast float64 `json:"at_least"`
}

// InstanceHealth is the leader's view of an instance that owns an agent or waits for it.
type InstanceHealth struct {
	Agent    AgentID
	Lease    LeaseID
	Instance string
	// Token is the claim's fencing token, or 0 for a waiting instance.
	Token uint64
	// State is HealthUnknown until the current leader has received enough reports. Reasons explains
	// a state other than healthy, and an owner's wait for the decision of a transaction.
	State   HealthState
	Reasons []string
	Trend   HealthTrend
	// Age is the time since the latest report. Idle is the time since the last step, excluding
	// declared waits.
	Age, Idle time.Duration
	// Report is the latest report.
	Report HealthReport
	// Results holds the most recent results, oldest first. It is set only if a single agent was
	// queried.
	Results []HealthResult
}

// HealthResult is the evaluation of one report.
type HealthResult struct {
	// Age is the time since the report arrived.
	Age time.Duration
	// Problem describes what was wrong, if anything.
	Problem string
	Took    time.Duration
}

// Names of the anomaly detectors.
const (
	DetectorCadence = "cadence"
	DetectorGrowth  = "growth"
	DetectorLoop    = "loop"
	DetectorErrors  = "errors"
	DetectorMetrics = "metrics"
)

// Limits of the metric sets that the cluster evaluates. A metric name has at most [MaxMetricName]
// bytes.
const (
	// MaxSetMetrics is the maximum number of metrics in a set. MaxMetricSets is the maximum number
	// of sets in a call.
	MaxSetMetrics = 64
	MaxMetricSets = 50
)

// MetricVerdict is the cluster's evaluation of one set of metric values that an agent reported.
type MetricVerdict struct {
	// Judged is false while the agent has reported too few metric sets for a comparison.
	Judged bool `json:"judged"`
	// Odd describes the anomaly, such as "latency is 4000, its median 210". It is empty if there is
	// none.
	Odd string `json:"odd"`
}

// Finding is an anomaly that the cluster detected in an agent's behavior. It is informational: the
// cluster takes no action.
type Finding struct {
	// Detector is one of the Detector constants, such as [DetectorLoop].
	Detector string
	// What describes the anomaly in one sentence. The anomaly began at Since or earlier.
	What  string
	Since time.Time
}

// AgentFindings holds the findings for one agent.
type AgentFindings struct {
	Agent    AgentID
	Findings []Finding
}
