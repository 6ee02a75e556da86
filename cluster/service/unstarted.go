// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxUnstarted limits a page of unstarted agents. An entry has up to 3 KiB of names and tags.
const maxUnstarted = 250

// ListUnstarted implements hawserv1.MessagesServer.
func (s *Service) ListUnstarted(ctx context.Context, r *hawserv1.ListUnstartedRequest) (*hawserv1.ListUnstartedResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.ListUnstartedResponse, error) {
		list := page{kind: pageUnstarted, generation: q.Info().Generation, scope: fmt.Sprintf("%q %q", namespace, prefix)}
		from, err := list.parse(r.GetPageToken())
		if err != nil {
			return nil, err
		}
		found, cursor, err := q.Inboxes().Unstarted(inbox.UnstartedQuery{
			Namespace: namespace, Prefixes: q.node.Access.Parts(ctx, namespace, prefix), From: from, Limit: min(pageLimit(r.GetLimit()), maxUnstarted),
		})
		if err != nil {
			return nil, err
		}
		resp := &hawserv1.ListUnstartedResponse{Header: q.header}
		for _, p := range found {
			isPurged, err := q.IsVersionPurged(p.Sender.Agent, p.Sender.Number)
			if err != nil {
				return nil, err
			}
			resp.Unstarted = append(resp.Unstarted, &hawserv1.Unstarted{
				Agent: wire.AgentToProto(p.Agent), Tags: p.Tags, Sender: p.Sender.Agent.Name, SenderPurged: isPurged,
			})
		}
		if cursor != "" {
			resp.NextPageToken = list.token(cursor)
		}
		return resp, nil
	})
}
