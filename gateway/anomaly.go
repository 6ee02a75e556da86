// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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
	resp, err := ask(ctx, hawserv1.NewHealthClient(s.node).ListFindings, req)
	if err != nil {
		return nil, err
	}
	out := &anomaliesAnswer{Anomalies: []jsonview.Anomaly{}, Next: resp.GetNextPageToken()}
	for _, m := range resp.GetAgents() {
		out.Anomalies = append(out.Anomalies, jsonview.OfAnomalies(wire.FindingsFromProto(m))...)
	}
	return out, nil
}
