// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// report is an instance's health report, sent with a lease renewal.
type report struct {
	Lease     nonce              `json:"lease" schema:"required"`
	Namespace string             `json:"namespace,omitempty"`
	Agent     string             `json:"agent" schema:"required"`
	Steps     uint64             `json:"steps" doc:"number of steps that the agent has completed"`
	Waiting   bool               `json:"waiting,omitempty" doc:"whether the agent is waiting, so that no progress is expected"`
	Limit     uint64             `json:"limit_ms,omitempty" doc:"maximum time without a step while not waiting; 0 for no limit"`
	WaitsFor  string             `json:"waits_for,omitempty"`
	Problem   string             `json:"problem,omitempty" doc:"description of the current problem; empty if there is none"`
	Warnings  []string           `json:"warnings,omitempty" doc:"up to 4 possible mistakes of the program, which do not count against its health"`
	Metrics   map[string]float64 `json:"metrics,omitempty" doc:"up to 16 metrics, for display only"`
	Yield     bool               `json:"yield,omitempty" doc:"whether to hand the agent to a healthy instance while this one is unhealthy"`
}

func (r report) proto() (*hawserv1.HealthReport, error) {
	id, err := hawser.NewAgentID(r.Namespace, r.Agent)
	out := wire.HealthReport{
		Lease: hawser.LeaseID(r.Lease), Agent: id,
		Steps: r.Steps, Waiting: r.Waiting, Limit: time.Duration(min(r.Limit, uint64(hawser.MaxTTL.Milliseconds()))) * time.Millisecond,
		WaitsFor: r.WaitsFor, Problem: r.Problem, Yield: r.Yield, Warnings: r.Warnings,
	}
	for _, name := range slices.Sorted(maps.Keys(r.Metrics)) {
		out.Metrics = append(out.Metrics, hawser.Metric{Name: name, Value: r.Metrics[name]})
	}
	return wire.HealthReportToProto(out), err
}

type healthRequest struct {
	space
	Prefix string       `query:"prefix" doc:"name prefix, in whole path segments"`
	States healthStates `query:"state" doc:"only instances in these states, such as unhealthy,degrading"`
}

// healthStates is a comma-separated list of states. An empty list matches all states.
type healthStates []hawser.HealthState

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *healthStates) UnmarshalText(text []byte) error {
	for name := range bytes.SplitSeq(text, []byte(",")) {
		var state hawser.HealthState
		if err := state.UnmarshalText(name); err != nil {
			return err
		}
		*s = append(*s, state)
	}
	return nil
}

type healthAnswer struct {
	Instances []jsonview.Health `json:"instances" doc:"up to 10000 instances"`
	Owners    map[string]int    `json:"owners" doc:"number of agents by the health state of their owner, regardless of the state filter"`
}

// maxInstances limits the instances in one response.
const maxInstances = 10_000

func (s *Server) health(ctx context.Context, in *healthRequest) (*healthAnswer, error) {
	prefix, err := hawser.NewPrefix(in.Prefix)
	if err != nil {
		return nil, err
	}
	out := &healthAnswer{Instances: []jsonview.Health{}, Owners: map[string]int{}}
	for h, err := range in.client.Health(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		if h.Token != 0 {
			out.Owners[h.State.String()]++
		}
		if (in.States == nil || slices.Contains(in.States, h.State)) && len(out.Instances) < maxInstances {
			out.Instances = append(out.Instances, jsonview.OfHealth(h))
		}
	}
	return out, nil
}

type observeRequest struct {
	named
	Body struct {
		Metrics map[string]measure `json:"metrics" required:"true" doc:"1 to 64 measured values, with names of at most 64 bytes"`
	} `body:"json"`
}

// measure is a number that rejects null, which would otherwise decode as 0. JavaScript encodes NaN
// as null.
type measure float64

// UnmarshalJSON implements json.Unmarshaler.
func (m *measure) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return errors.New("a metric is null; omit values that are not finite numbers")
	}
	return json.Unmarshal(data, (*float64)(m))
}

type metricVerdict struct {
	Judged bool   `json:"judged" doc:"whether the set was checked for anomalies; false for an agent's first 50 sets"`
	Odd    string `json:"odd" doc:"description of the anomaly; empty if there is none"`
}

func (s *Server) observeMetrics(ctx context.Context, in *observeRequest) (*metricVerdict, error) {
	set := make(map[string]float64, len(in.Body.Metrics))
	for name, value := range in.Body.Metrics {
		set[name] = float64(value)
	}
	verdicts, err := in.agent().ObserveMetrics(ctx, set)
	if err != nil {
		return nil, err
	}
	return (*metricVerdict)(&verdicts[0]), nil
}

type anomaliesRequest struct {
	space
	Prefix      string `query:"prefix" doc:"agent name prefix, in whole path segments"`
	Agent       string `query:"agent" doc:"only this agent"`
	OnlyMetrics bool   `query:"only_metrics" doc:"only metric anomalies; this is fast even with many agents"`
	Page        string `query:"page" doc:"page token: the next field of the previous page"`
}

type anomaliesAnswer struct {
	Anomalies []jsonview.Anomaly `json:"anomalies" doc:"anomalies of up to 100 agents, sorted by agent name; a page may be empty even if more pages follow"`
	Next      string             `json:"next" doc:"token for the next page; empty on the last page"`
}

// anomalies requests one page directly from the node, because package client would iterate over all
// agents.
func (s *Server) anomalies(ctx context.Context, in *anomaliesRequest) (*anomaliesAnswer, error) {
	prefix, err := hawser.NewPrefix(in.Prefix)
	if err != nil {
		return nil, err
	}
	req := &hawserv1.ListFindingsRequest{Namespace: in.Namespace, Prefix: prefix, Name: in.Agent, OnlyMetrics: in.OnlyMetrics, PageToken: in.Page}
	resp, err := callNode(ctx, hawserv1.NewHealthClient(s.node).ListFindings, req)
	if err != nil {
		return nil, err
	}
	out := &anomaliesAnswer{Anomalies: []jsonview.Anomaly{}, Next: resp.GetNextPageToken()}
	for _, m := range resp.GetAgents() {
		out.Anomalies = append(out.Anomalies, jsonview.OfAnomalies(wire.FindingsFromProto(m))...)
	}
	return out, nil
}

type stepErrorRequest struct {
	space
	StepError struct {
		Agent string         `json:"agent" required:"true" exact:"true"`
		Fence jsonview.Fence `json:"fence" required:"true" doc:"the fence of the caller's claim"`
		Text  string         `json:"text" doc:"the error, which the node redacts and truncates to 256 bytes. It is the agent's last_error until a step is saved; needs feature level 11"`
	} `body:"json"`
}

func (s *Server) reportStepError(ctx context.Context, in *stepErrorRequest) (*nothing, error) {
	e := &in.StepError
	_, err := callNode(ctx, hawserv1.NewHealthClient(s.node).ReportStepError, &hawserv1.ReportStepErrorRequest{
		Agent: &hawserv1.Agent{Namespace: in.client.Namespace(), Name: e.Agent}, Fence: uint64(e.Fence), Text: e.Text,
	})
	return nil, err
}
