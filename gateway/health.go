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
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// report is an instance's health report, sent with a lease renewal.
type report struct {
	Lease     nonce              `json:"lease" schema:"required"`
	Namespace string             `json:"namespace,omitempty"`
	Agent     string             `json:"agent" schema:"required"`
	Steps     uint64             `json:"steps" doc:"counts the steps that the agent has done"`
	Waiting   bool               `json:"waiting,omitempty" doc:"whether no step is to be expected now"`
	Limit     uint64             `json:"limit_ms,omitempty" doc:"how long there may be no step otherwise; 0 is for ever"`
	WaitsFor  string             `json:"waits_for,omitempty"`
	Problem   string             `json:"problem,omitempty" doc:"what is wrong, empty for nothing"`
	Metrics   map[string]float64 `json:"metrics,omitempty" doc:"up to 16, to be shown"`
	Yield     bool               `json:"yield,omitempty" doc:"whether to hand the agent to a healthy instance while this one is unhealthy"`
}

func (r report) proto() (*hawserv1.HealthReport, error) {
	id, err := hawser.NewAgentID(r.Namespace, r.Agent)
	out := wire.HealthReport{Lease: hawser.LeaseID(r.Lease), Agent: id, HealthReport: hawser.HealthReport{
		Steps: r.Steps, Waiting: r.Waiting, Limit: time.Duration(min(r.Limit, uint64(hawser.MaxTTL.Milliseconds()))) * time.Millisecond,
		WaitsFor: r.WaitsFor, Problem: r.Problem, Yield: r.Yield,
	}}
	for _, name := range slices.Sorted(maps.Keys(r.Metrics)) {
		out.Metrics = append(out.Metrics, hawser.Metric{Name: name, Value: r.Metrics[name]})
	}
	return wire.HealthReportToProto(out), err
}

type healthRequest struct {
	space
	Prefix string       `query:"prefix" doc:"the first segments of the names"`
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
	Instances []jsonview.Health `json:"instances" doc:"up to 10000"`
	Owners    map[string]int    `json:"owners" doc:"how many agents have an owner in each state, whichever states were asked for"`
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
		Metrics map[string]measure `json:"metrics" required:"true" doc:"what the agent has measured: 1 to 64 numbers, under names of at most 64 bytes"`
	} `body:"json"`
}

// measure is a number that rejects null, which would otherwise decode as 0. JavaScript encodes NaN
// as null.
type measure float64

// UnmarshalJSON implements json.Unmarshaler.
func (m *measure) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return errors.New("a metric is null; leave out what is not a finite number")
	}
	return json.Unmarshal(data, (*float64)(m))
}

type metricVerdict struct {
	Judged bool   `json:"judged" doc:"false for the first 50 sets of an agent"`
	Odd    string `json:"odd" doc:"what is odd about the set, empty for nothing"`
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
	Prefix      string `query:"prefix" doc:"the first segments of the agents' names"`
	Agent       string `query:"agent" doc:"only this agent"`
	OnlyMetrics bool   `query:"only_metrics" doc:"only odd metrics, which is quick also with many agents"`
	Page        string `query:"page" doc:"the next of the page before"`
}

type anomaliesAnswer struct {
	Anomalies []jsonview.Anomaly `json:"anomalies" doc:"of up to 100 agents, by their names; a page may be empty although another one follows"`
	Next      string             `json:"next" doc:"the page to ask for next, empty after the last"`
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
