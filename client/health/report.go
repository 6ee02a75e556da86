// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"
)

// Report describes the health of an instance at one time.
type Report struct {
	At time.Time `json:"at"`
	// Healthy is true if the agent makes progress and no check is failing, apart from ReadyOnly
	// checks. It is also true before the first results.
	Healthy bool `json:"healthy"`
	// Ready is true if the agent makes progress, no check is failing, and each check has passed at
	// least once.
	Ready bool `json:"ready"`
	// Trend is the worst trend among the checks, or Unknown if there are no checks.
	Trend State `json:"trend"`
	// Checks lists the checks in the order in which they were added. Progress comes last, if it has
	// a limit.
	Checks []CheckReport `json:"checks"`
}

// CheckReport describes the state of one check.
type CheckReport struct {
	Name      string `json:"name"`
	ReadyOnly bool   `json:"ready_only,omitempty"`
	// Passed is true if any of the newest results, up to 100, is good.
	Passed bool `json:"passed"`
	// Metrics holds the measurements of the newest run. Do not modify it.
	Metrics map[string]float64 `json:"metrics,omitempty"`
	Verdict
}

// Unhealthy lists the reasons that the instance is unhealthy as "name: reason", the form that
// recovery.Evidence uses. It is empty for a healthy instance.
func (r Report) Unhealthy() []string {
	var list []string
	for _, c := range r.Checks {
		if c.Failing && !c.ReadyOnly {
			list = append(list, c.Name+": "+strings.Join(c.Reasons, "; "))
		}
	}
	return list
}

// Report returns the instance's current health.
func (m *Monitor) Report() Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := Report{At: time.Now(), Healthy: true, Ready: true, Trend: Healthy}
	for _, w := range m.runners {
		r.add(CheckReport{Name: w.Name, ReadyOnly: w.ReadyOnly, Passed: w.evaluator.Passed(), Metrics: w.metrics, Verdict: w.evaluator.Verdict(r.At)})
		r.Trend = r.Trend.Worse(r.Checks[len(r.Checks)-1].Trend.State)
	}
	if m.progress != nil {
		v := m.progress.Verdict(r.At)
		r.add(CheckReport{Name: progressName, Passed: !v.Failing, Verdict: v})
	}
	if len(m.runners) == 0 {
		r.Trend = Unknown
	}
	return r
}

func (r *Report) add(c CheckReport) {
	r.Checks = append(r.Checks, c)
	r.Healthy = r.Healthy && (!c.Failing || c.ReadyOnly)
	r.Ready = r.Ready && !c.Failing && c.Passed
}

// Handler returns a handler that serves the report as JSON. /health responds with 200 if the
// instance is healthy, and /ready if it is ready. Otherwise they respond with 503. The report
// contains error messages, so expose it only to clients that may read them.
func (m *Monitor) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		r := m.Report()
		r.write(w, r.Healthy)
	})
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Query().Has("active") { // the query asks whether this instance owns the agent, which a Monitor does not know
			http.Error(w, "only agent.HealthHandler knows which instance is active", http.StatusBadRequest)
			return
		}
		r := m.Report()
		r.write(w, r.Ready)
	})
	return mux
}

// write sends the report as the response.
func (r Report) write(w http.ResponseWriter, good bool) {
	body, err := json.Marshal(r)
	if err != nil { // encoding fails only if the report contains a time that JSON cannot represent
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if !good {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = w.Write(append(body, '\n')) // the client may have disconnected
}
