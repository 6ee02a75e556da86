// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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
	b, view, err := s.view(ctx, r.GetRead())
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	info := view.Info()
	list := page{kind: pageDeleted, generation: info.Generation, scope: namespace + "\x00" + prefix}
	name := func(d hawser.DeletedAgent) string { return d.ID.Name }
	items, next, err := pageOf(list, r.GetPageToken(), r.GetLimit(), func(after string, limit int) ([]hawser.DeletedAgent, error) {
		return mergeLists(b.Access.Parts(ctx, namespace, prefix), limit, func(part string) ([]hawser.DeletedAgent, error) {
			return view.DeletedAgents(namespace, part, after, limit)
		}, name)
	}, func(d hawser.DeletedAgent) *hawserv1.DeletedAgent {
		return &hawserv1.DeletedAgent{
			Agent: wire.AgentToProto(d.ID), Versions: d.Versions, StoredSize: uint64(d.StoredSize), DeletedAt: timestamppb.New(d.DeletedAt), Recreated: d.Recreated,
		}
	}, name)
	if err != nil {
		return nil, err
	}
	return &hawserv1.DeletedAgentsResponse{Header: b.header(info, info.Revision), Agents: items, NextPageToken: next}, nil
}
