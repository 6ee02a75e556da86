// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"context"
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
const mostInstances = 10_000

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
		if (in.States == nil || slices.Contains(in.States, h.State)) && len(out.Instances) < mostInstances {
			out.Instances = append(out.Instances, jsonview.OfHealth(h))
		}
	}
	return out, nil
}
