// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// MakeCut implements hawserv1.CutsServer.
func (s *Service) MakeCut(ctx context.Context, r *hawserv1.MakeCutRequest) (*hawserv1.MakeCutResponse, error) {
	command, err := cutCommand(r)
	if err != nil {
		return nil, err
	}
	return execute(ctx, s, r, "cut", command.Name.String(), command, func(h *hawserv1.Header, result fsm.Result) *hawserv1.MakeCutResponse {
		return &hawserv1.MakeCutResponse{Header: h, Cut: wire.CutToProto(*result.Cut), Repeated: result.Repeated}
	})
}

// cutCommand validates r and returns its command.
func cutCommand(r *hawserv1.MakeCutRequest) (*cut.MakeCut, error) {
	name, err := wire.AgentFromProto(r.GetName())
	if err != nil {
		return nil, fmt.Errorf("cut: %w", err)
	}
	if why := wire.TextProblem(r.GetLabel(), hawser.MaxCutLabel); why != "" {
		return nil, invalid("cut", name, "the label %s", why)
	}
	c := &cut.MakeCut{Name: name, ByPrefix: r.GetByPrefix(), Label: r.GetLabel(), Generation: r.GetGeneration()}
	switch n := len(r.GetAgents()); {
	case c.ByPrefix == (n > 0) || !c.ByPrefix && r.GetPrefix() != "":
		return nil, invalid("cut", name, "specify either agent names or a prefix, but not both")
	case n > hawser.MaxCutAgents:
		return nil, tooLarge("cut", name, "%d agents, the limit is %d", n, hawser.MaxCutAgents)
	}
	if c.Prefix, err = hawser.NewPrefix(r.GetPrefix()); err != nil {
		return nil, err
	}
	for _, text := range r.GetAgents() {
		agent, err := hawser.NewAgentID(name.Namespace, text)
		if err != nil {
			return nil, err
		}
		c.Agents = append(c.Agents, agent.Name)
	}
	slices.Sort(c.Agents)
	for i := range c.Agents {
		if i > 0 && c.Agents[i] == c.Agents[i-1] {
			return nil, invalid("cut", name, "agent %q is listed twice", c.Agents[i])
		}
	}
	return c, nil
}

// RollbackTo implements hawserv1.CutsServer.
func (s *Service) RollbackTo(ctx context.Context, r *hawserv1.RollbackToRequest) (*hawserv1.RollbackToResponse, error) {
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	name, err := wire.AgentFromProto(r.GetName())
	if err != nil {
		return nil, fmt.Errorf("cut: %w", err)
	}
	revision := r.GetRevision()
	id, err := wire.RequestFromProto(r.GetRequest(), hawser.RequestCutRollback, name, &revision)
	if err == nil {
		err = checkInstance("rollback", name, r.GetInstance())
	}
	if err == nil {
		err = checkReason("rollback", name, r.GetReason(), false)
	}
	if err != nil {
		return nil, err
	}
	return routeWithID(ctx, b, r, id, func(q history.Request) fsm.Command {
		return &cut.RollbackCut{
			Cut: name, Revision: revision, Request: q, LeaveOut: r.GetLeaveOut(), Instance: r.GetInstance(), Reason: r.GetReason(),
		}
	}, func(h *hawserv1.Header, result fsm.Result) *hawserv1.RollbackToResponse {
		return &hawserv1.RollbackToResponse{
			Header: h, Agents: agentRollbacks(result.Rollback.Agents), Newer: wire.AgentsToProto(result.Rollback.Newer),
			Repeated: result.Repeated, Time: timestamppb.New(result.Rollback.Time),
		}
	})
}

func agentRollbacks(agents []hawser.AgentRollback) []*hawserv1.AgentRollback {
	messages := make([]*hawserv1.AgentRollback, len(agents))
	for i, a := range agents {
		messages[i] = wire.AgentRollbackToProto(a)
	}
	return messages
}

// DeleteCut implements hawserv1.CutsServer.
func (s *Service) DeleteCut(ctx context.Context, r *hawserv1.DeleteCutRequest) (*hawserv1.DeleteCutResponse, error) {
	name, err := wire.AgentFromProto(r.GetName())
	if err != nil {
		return nil, fmt.Errorf("cut: %w", err)
	}
	c := &cut.DeleteCut{Cut: name, Revision: r.GetRevision(), Generation: r.GetGeneration()}
	return execute(ctx, s, r, "delete cut", name.String(), c, func(h *hawserv1.Header, result fsm.Result) *hawserv1.DeleteCutResponse {
		return &hawserv1.DeleteCutResponse{Header: h, Deleted: result.Released}
	})
}

// ShowCut implements hawserv1.CutsServer.
func (s *Service) ShowCut(ctx context.Context, r *hawserv1.ShowCutRequest) (*hawserv1.ShowCutResponse, error) {
	return queryAgent(ctx, s, r.GetName(), r.GetRead(), func(q reader, name hawser.AgentID) (*hawserv1.ShowCutResponse, error) {
		cut, err := q.Cuts().Info(name)
		return &hawserv1.ShowCutResponse{Header: q.header, Cut: wire.CutToProto(cut)}, err
	})
}

// PlanRollback implements hawserv1.CutsServer.
func (s *Service) PlanRollback(ctx context.Context, r *hawserv1.PlanRollbackRequest) (*hawserv1.PlanRollbackResponse, error) {
	return queryAgent(ctx, s, r.GetName(), r.GetRead(), func(q reader, name hawser.AgentID) (*hawserv1.PlanRollbackResponse, error) {
		plan, err := q.Cuts().Plan(name)
		return &hawserv1.PlanRollbackResponse{Header: q.header, Agents: agentRollbacks(plan.Agents), Newer: wire.AgentsToProto(plan.Newer), Problem: plan.Problem}, err
	})
}

// ListCuts implements hawserv1.CutsServer.
func (s *Service) ListCuts(ctx context.Context, r *hawserv1.ListCutsRequest) (*hawserv1.ListCutsResponse, error) {
	namespace, _, err := scopeOf(r.GetNamespace(), "")
	if err != nil {
		return nil, err
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.ListCutsResponse, error) {
		list := page{kind: pageCuts, generation: q.Info().Generation, scope: namespace}
		sees, name := q.node.Access.Sees(ctx), func(x hawser.Cut) string { return x.Name.Name }
		items, next, err := pageOf(list, r.GetPageToken(), r.GetLimit(), func(after string, limit int) ([]hawser.Cut, error) {
			find := func(after string) ([]hawser.Cut, error) { return q.Cuts().List(namespace, after, limit) }
			if sees == nil || sees(hawser.AgentID{Namespace: namespace}) {
				return find(after)
			}
			cuts, err := filterPage(after, limit, find, name, func(x hawser.Cut) bool { return sees(x.Name) })
			for i := 0; i < len(cuts) && err == nil; i++ {
				cuts[i], err = q.Cuts().Info(cuts[i].Name) // load the cut's agents, so that access control can count the ones that the caller may read
			}
			return cuts, err
		}, wire.CutToProto, name)
		return &hawserv1.ListCutsResponse{Header: q.header, Cuts: items, NextPageToken: next}, err
	})
}
