// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// ListWaiting implements hawserv1.HealthServer.
func (s *Service) ListWaiting(ctx context.Context, r *hawserv1.ListWaitingRequest) (*hawserv1.ListWaitingResponse, error) {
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
	list := page{kind: pageWaiting, generation: info.Generation, scope: namespace + "\x00" + prefix}
	after, err := list.parse(r.GetPageToken())
	if err != nil {
		return nil, err
	}
	found, last, err := visibleWaiting(view, namespace, b.Access.Parts(ctx, namespace, prefix), after, pageLimit(r.GetLimit()))
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.ListWaitingResponse{Header: b.header(info, info.Revision)}
	if last != "" {
		resp.NextPageToken = list.token(last)
	}
	for _, w := range found {
		resp.Waiting = append(resp.Waiting, &hawserv1.Waiting{
			Agent: wire.AgentToProto(w.Agent), Kind: uint32(w.Kind), Id: w.ID, Number: w.Number, Since: timestamppb.New(w.Since),
			Text: w.Text, Key: w.Key, Instance: w.Instance,
		})
	}
	return resp, nil
}
