// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	clusteraudit "github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// History implements hawserv1.ClusterServer.
func (s *Service) History(ctx context.Context, r *hawserv1.HistoryRequest) (*hawserv1.HistoryResponse, error) {
	q := audit.MomentQuery{After: r.GetAfter()}
	var err error
	if q.Since, q.Before, err = spanOf("history", r.GetSince(), r.GetBefore()); err != nil {
		return nil, err
	}
	if r.GetNamespace() != "" || r.GetName() != "" {
		if q.Agent.Namespace, q.Agent.Name, err = scopeOf(r.GetNamespace(), r.GetName()); err != nil {
			return nil, err
		}
	}
	b, view, err := s.view(ctx, r.GetRead())
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	log, err := audit.Of(view.Snap)
	if err != nil {
		return nil, err
	}
	q.Sees = b.Access.Sees(ctx)
	moments, last, more, err := log.Moments(q, min(pageLimit(r.GetLimit()), maxAudit))
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.HistoryResponse{Header: b.headerOf(view), Last: last, More: more}
	var members []string
	for _, m := range b.Describe().GetMembers() {
		members = append(members, m.GetId())
	}
	for _, m := range moments {
		resp.Moments = append(resp.Moments, momentToProto(m, members))
	}
	return resp, nil
}

func momentToProto(m *audit.Moment, members []string) *hawserv1.Moment {
	out := &hawserv1.Moment{
		Sequence: m.Sequence, Time: timestamppb.New(table.Unix(m.Time)), Revision: m.Revision, Kind: uint32(m.Kind), Text: clusteraudit.Sentence(m, members...),
		Node: m.Node, Instance: m.Instance, Other: m.Other, Name: m.Name, Number: m.Number, Reason: m.Reason, Count: max(m.Count, 1),
	}
	if m.Agent != (hawser.AgentID{}) {
		out.Agent = wire.AgentToProto(m.Agent)
	}
	if m.Since != 0 {
		out.Since = timestamppb.New(table.Unix(m.Since))
	}
	if m.Until != 0 {
		out.Until = timestamppb.New(table.Unix(m.Until))
	}
	return out
}

// spanOf converts the optional bounds of a time range to Unix nanoseconds.
func spanOf(op string, since, before *timestamppb.Timestamp) (from, to int64, err error) {
	for _, bound := range []struct {
		m  *timestamppb.Timestamp
		to *int64
	}{{since, &from}, {before, &to}} {
		if bound.m == nil {
			continue
		}
		if bound.m.CheckValid() != nil {
			return 0, 0, &hawser.Error{Code: hawser.CodeInvalid, Op: op, Msg: "a time is malformed"}
		}
		*bound.to = max(bound.m.AsTime().UnixNano(), 0)
	}
	return from, to, nil
}
