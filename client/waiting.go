// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Waiting lists the items that need a person's action in the agents under prefix, sorted by agent
// name: questions, effects with an unknown outcome, transactions and quarantined agents. It pages
// like [Agent.Versions]. Nodes of 0.0.1 return hawser.ErrUnimplemented.
func (c *Client) Waiting(ctx context.Context, prefix string, opts ...ListOption) iter.Seq2[hawser.Waiting, error] {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return errorSeq[hawser.Waiting](err)
	}
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.Waiting, string, error) {
		req := &hawserv1.ListWaitingRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewHealthClient(c.read("waiting", prefix, o)).ListWaiting(ctx, req)
		return convert(resp.GetWaiting(), waitingFromProto), resp.GetNextPageToken(), err
	})
}

func waitingFromProto(m *hawserv1.Waiting) hawser.Waiting {
	return hawser.Waiting{
		Kind: hawser.WaitingKind(min(m.GetKind(), 255)), Agent: hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()},
		ID: m.GetId(), Number: m.GetNumber(), Since: m.GetSince().AsTime(), Text: m.GetText(), Key: m.GetKey(), Instance: m.GetInstance(),
	}
}
