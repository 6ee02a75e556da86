// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Health is the health of an agent instance, as evaluated by the leader.
type Health struct {
	Agent     string             `json:"agent"`
	Instance  string             `json:"instance"`
	Role      string             `json:"role" enum:"owner,waiting"`
	State     hawser.HealthState `json:"state"`
	Reasons   []string           `json:"reasons" doc:"why the instance is not healthy, or waits for the decision of a transaction"`
	AgeMS     int64              `json:"age_ms" doc:"time since the last report"`
	IdleMS    int64              `json:"idle_ms" doc:"time since the last step"`
	Steps     uint64             `json:"steps"`
	Waiting   bool               `json:"waiting"`
	WaitsFor  string             `json:"waits_for,omitempty"`
	Problem   string             `json:"problem,omitempty"`
	Warnings  []string           `json:"warnings,omitempty" doc:"possible mistakes of the program, which do not count against its health"`
	Metrics   map[string]float64 `json:"metrics,omitempty"`
	Trend     hawser.HealthTrend `json:"trend" doc:"trend of the most recent results"`
	TookMS    int64              `json:"took_ms"`
	Anomalies *OwnAnomalies      `json:"anomalies,omitempty"`
	Results   []HealthResult     `json:"results,omitempty" doc:"omitted in listings of several agents"`
}

// OwnAnomalies counts the anomalies that an instance detected in its own metrics.
type OwnAnomalies struct {
	Observed uint64 `json:"observed"`
	Odd      uint64 `json:"odd"`
	Last     string `json:"last,omitempty"`
}

// HealthResult is the result of one health check.
type HealthResult struct {
	AgeMS   int64  `json:"age_ms"`
	TookMS  int64  `json:"took_ms"`
	Problem string `json:"problem,omitempty"`
}

// OfHealth returns the JSON form of an instance's health.
func OfHealth(h hawser.InstanceHealth) Health {
	r := h.Report
	view := Health{
		Agent: h.Agent.Name, Instance: h.Instance, Role: "waiting", State: h.State, Reasons: append([]string{}, h.Reasons...),
		AgeMS: h.Age.Milliseconds(), IdleMS: h.Idle.Milliseconds(), Steps: r.Steps, Waiting: r.Waiting, WaitsFor: r.WaitsFor,
		Problem: r.Problem, Warnings: r.Warnings, Metrics: map[string]float64{}, Trend: h.Trend, TookMS: r.Took.Milliseconds(),
	}
	if h.Token != 0 {
		view.Role = "owner"
	}
	if r.Observed > 0 {
		view.Anomalies = &OwnAnomalies{r.Observed, r.Odd, r.LastOdd}
	}
	for _, m := range r.Metrics {
		view.Metrics[m.Name] = m.Value
	}
	for _, result := range h.Results {
		view.Results = append(view.Results, HealthResult{result.Age.Milliseconds(), result.Took.Milliseconds(), result.Problem})
	}
	return view
}

// Anomaly is unusual behavior that a detector found in an agent.
type Anomaly struct {
	Agent    string    `json:"agent"`
	Detector string    `json:"detector" doc:"cadence, growth, loop, errors or metrics"`
	Since    time.Time `json:"since"`
	What     string    `json:"what"`
}

// OfAnomalies returns the JSON form of each anomaly found in an agent.
func OfAnomalies(found hawser.AgentFindings) []Anomaly {
	return All(found.Findings, func(f hawser.Finding) Anomaly { return Anomaly{found.Agent.Name, f.Detector, f.Since.UTC(), f.What} })
}
