// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Rollback implements hawserv1.StateServer.
func (s *Service) Rollback(ctx context.Context, r *hawserv1.RollbackRequest) (*hawserv1.RollbackResponse, error) {
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	id, err := wire.RequestFromProto(r.GetRequest(), hawser.RequestRollback, agent, r.ExpectVersion)
	if err == nil && r.GetVersion() == 0 {
		err = invalid("rollback", agent, "no version specified")
	}
	if err == nil {
		err = checkInstance("rollback", agent, r.GetInstance())
	}
	if err != nil {
		return nil, err
	}
	return routeWithID(ctx, b, r, id, func(q history.Request) fsm.Command {
		return &history.Rollback{Agent: agent, Request: q, Expect: id.Expect, Number: r.GetVersion(), Instance: r.GetInstance(), Fence: r.GetFence(), Force: r.GetForce()}
	}, func(h *hawserv1.Header, result fsm.Result) *hawserv1.RollbackResponse {
		return &hawserv1.RollbackResponse{Header: h, Version: wire.VersionToProto(result.Version), Repeated: result.Repeated}
	})
}

// Fork implements hawserv1.StateServer.
func (s *Service) Fork(ctx context.Context, r *hawserv1.ForkRequest) (*hawserv1.ForkResponse, error) {
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	source, err := wire.AgentFromProto(r.GetSource())
	if err != nil {
		return nil, err
	}
	id, err := wire.RequestFromProto(r.GetRequest(), hawser.RequestFork, agent, nil)
	if err == nil {
		err = checkInstance("fork", agent, r.GetInstance())
	}
	if err != nil {
		return nil, err
	}
	return routeWithID(ctx, b, r, id, func(q history.Request) fsm.Command {
		return &history.Fork{Agent: agent, Request: q, Source: source, Number: r.GetSourceVersion(), Instance: r.GetInstance(), Fence: r.GetFence()}
	}, func(h *hawserv1.Header, result fsm.Result) *hawserv1.ForkResponse {
		return &hawserv1.ForkResponse{Header: h, Version: wire.VersionToProto(result.Version), Repeated: result.Repeated}
	})
}

// Pin implements hawserv1.StateServer. It is idempotent, so it needs no request ID.
func (s *Service) Pin(ctx context.Context, r *hawserv1.PinRequest) (*hawserv1.PinResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err == nil && r.GetVersion() == 0 {
		err = invalid("pin", agent, "no version specified")
	}
	if err != nil {
		return nil, err
	}
	c := &history.Pin{Agent: agent, Number: r.GetVersion(), Pinned: r.GetPinned()}
	return execute(ctx, s, r, "pin", agent.String(), c, func(h *hawserv1.Header, result fsm.Result) *hawserv1.PinResponse {
		return &hawserv1.PinResponse{Header: h, Version: wire.VersionToProto(result.Version)}
	})
}

const (
	// defaultImpact and maxImpact limit the agents in a response, and maxAffected limits the
	// versions per agent.
	defaultImpact = 1000
	maxImpact     = 10_000
	maxAffected   = 1000
	// maxImpacts limits concurrent Impact calls. Each may use tens of megabytes.
	maxImpacts = 2
)

// Impact implements hawserv1.StateServer.
func (s *Service) Impact(ctx context.Context, r *hawserv1.ImpactRequest) (*hawserv1.ImpactResponse, error) {
	release, err := acquireSlot(s.impacts, "impact")
	if err != nil {
		return nil, err
	}
	defer release()
	return queryAgent(ctx, s, r.GetAgent(), r.GetRead(), func(q reader, agent hawser.AgentID) (*hawserv1.ImpactResponse, error) {
		if r.GetVersion() == 0 {
			return nil, invalid("impact", agent, "no version specified")
		}
		limit := defaultImpact
		if asked := r.GetLimit(); asked != 0 {
			limit = int(min(asked, maxImpact))
		}
		affected, truncated, err := q.Impact(ctx, hawser.VersionRef{Agent: agent, Number: r.GetVersion()}, limit)
		if err != nil {
			return nil, err
		}
		resp := &hawserv1.ImpactResponse{Header: q.header, Truncated: truncated}
		for _, a := range affected {
			m := &hawserv1.Affected{Agent: wire.AgentToProto(a.Agent), Versions: a.Versions[:min(len(a.Versions), maxAffected)]}
			if !a.Via.IsZero() {
				m.Via = wire.RefToProto(a.Via)
			}
			resp.Affected = append(resp.Affected, m)
		}
		if n := countFitting(resp.GetAffected()); n < len(resp.GetAffected()) {
			resp.Affected, resp.Truncated = resp.GetAffected()[:n], true
		}
		return resp, nil
	})
}

// RemoveVersions implements hawserv1.StateServer. It is idempotent, so it needs no request ID.
func (s *Service) RemoveVersions(ctx context.Context, r *hawserv1.RemoveVersionsRequest) (*hawserv1.RemoveVersionsResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	numbers := slices.Clone(r.GetVersions())
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	if len(numbers) == 0 || numbers[0] == 0 || len(numbers) > hawser.MaxRemoved {
		return nil, invalid("remove", agent, "specify 1 to %d versions; version numbers start at 1", hawser.MaxRemoved)
	}
	c := &history.Remove{Agent: agent, Numbers: numbers}
	return execute(ctx, s, r, "remove", agent.String(), c, func(h *hawserv1.Header, _ fsm.Result) *hawserv1.RemoveVersionsResponse {
		return &hawserv1.RemoveVersionsResponse{Header: h}
	})
}

// Undelete implements hawserv1.StateServer. It is idempotent, so it needs no request ID.
func (s *Service) Undelete(ctx context.Context, r *hawserv1.UndeleteRequest) (*hawserv1.UndeleteResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	return execute(ctx, s, r, "undelete", agent.String(), &history.Undelete{Agent: agent}, func(h *hawserv1.Header, result fsm.Result) *hawserv1.UndeleteResponse {
		return &hawserv1.UndeleteResponse{Header: h, Version: wire.VersionToProto(result.Version)}
	})
}

// DeletedAgents implements hawserv1.StateServer.
func (s *Service) DeletedAgents(ctx context.Context, r *hawserv1.DeletedAgentsRequest) (*hawserv1.DeletedAgentsResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.DeletedAgentsResponse, error) {
		list := page{kind: pageDeleted, generation: q.Info().Generation, scope: namespace + "\x00" + prefix}
		name := func(d hawser.DeletedAgent) string { return d.ID.Name }
		items, next, err := pageOf(list, r.GetPageToken(), r.GetLimit(), func(after string, limit int) ([]hawser.DeletedAgent, error) {
			return mergeLists(q.node.Access.Parts(ctx, namespace, prefix), limit, func(part string) ([]hawser.DeletedAgent, error) {
				return q.DeletedAgents(namespace, part, after, limit)
			}, name)
		}, deletedToProto, name)
		return &hawserv1.DeletedAgentsResponse{Header: q.header, Agents: items, NextPageToken: next}, err
	})
}

func deletedToProto(d hawser.DeletedAgent) *hawserv1.DeletedAgent {
	return &hawserv1.DeletedAgent{
		Agent: wire.AgentToProto(d.ID), Versions: d.Versions, StoredSize: uint64(d.StoredSize), DeletedAt: timestamppb.New(d.DeletedAt), Recreated: d.Recreated,
	}
}
