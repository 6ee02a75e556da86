// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Health lists how the instances do that own agents, or wait for them, below a prefix
// ("" for all of the namespace), by the names of the agents, the owner first. Only those
// that report are there (see [Reports]). The leader has this in memory only: after a change
// of the leader every state is unknown at first.
func (c *Client) Health(ctx context.Context, prefix string) iter.Seq2[hawser.InstanceHealth, error] {
	return list(readOptions{}, func(limit uint32, token string) ([]hawser.InstanceHealth, string, error) {
		resp, err := c.listHealth(ctx, &hawserv1.ListHealthRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token}, prefix)
		return convert(resp.GetInstances(), wire.InstanceHealthFromProto), resp.GetNextPageToken(), err
	})
}

// Health tells how the instances of the agent do, the owner first, each with its newest
// results. See [Client.Health].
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

// Findings lists what the store has noticed about agents below a prefix ("" for all of
// the namespace) by itself: from the cadence of their saves, the growth and repetition
// of their states, their effects, and their metrics. Agents about which there is nothing to tell are
// left out.
func (c *Client) Findings(ctx context.Context, prefix string) iter.Seq2[hawser.AgentFindings, error] {
	return list(readOptions{}, func(limit uint32, token string) ([]hawser.AgentFindings, string, error) {
		resp, err := c.listFindings(ctx, &hawserv1.ListFindingsRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token}, prefix)
		return convert(resp.GetAgents(), wire.FindingsFromProto), resp.GetNextPageToken(), err
	})
}

// Findings tells what the store has noticed about the agent by itself; none are there
// mostly. See [Client.Findings].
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

// ObserveMetrics has the cluster judge sets of metrics by the earlier sets of the agent, and keep
// them. It takes up to hawser.MaxMetricSets sets, the oldest first, and returns a verdict for each.
// The agent need not exist, and needs no claim. [Client.Findings] lists an odd set for an hour. When
// an answer is lost the sets may be kept twice. The error matches hawser.ErrUnimplemented while a
// node is too old.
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

// UsualMetrics returns the sets of metrics by which the cluster judges the agent's next set, the
// oldest first.
func (a *Agent) UsualMetrics(ctx context.Context) ([]map[string]float64, error) {
	if a.err != nil {
		return nil, a.err
	}
	req := &hawserv1.UsualMetricsRequest{Agent: wire.AgentToProto(a.id)}
	resp, err := hawserv1.NewHealthClient(a.client.read("usual metrics", a.id.String(), readOptions{})).UsualMetrics(ctx, req)
	return convert(resp.GetSets(), (*hawserv1.MetricSet).GetValues), err
}

// Note records an event of the agent that happened outside of the cluster: kind is
// hawser.EventRuntimeStateBad of a version, or hawser.EventRuntimeRecovery. A reason
// that is too long is cut off. It is for what runs or supervises agents. When an answer is
// lost the event may be recorded twice.
func (a *Agent) Note(ctx context.Context, kind hawser.EventKind, version uint64, reason string) error {
	if a.err != nil {
		return a.err
	}
	req := &hawserv1.NoteRequest{
		Agent: wire.AgentToProto(a.id), Kind: uint32(kind), Number: version, Instance: a.client.cfg.Instance, Reason: cut(reason, hawser.MaxProblem), Generation: a.client.generation.Load(),
	}
	_, err := hawserv1.NewHealthClient(a.client.change("note", a.id.String())).Note(ctx, req)
	return err
}
