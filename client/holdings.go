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

// Holdings lists claims or locks that are held or waited for, by name: those
// whose names start with the segments of prefix, "" for all of the namespace.
func (c *Client) Holdings(ctx context.Context, kind hawser.ResourceKind, prefix string) iter.Seq2[hawser.Holding, error] {
	return list(readOptions{}, func(limit uint32, token string) ([]hawser.Holding, string, error) {
		req := &hawserv1.HoldingsRequest{
			Kind: hawserv1.ResourceKind(kind), Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token,
			Read: &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_LINEARIZABLE},
		}
		resp, err := hawserv1.NewCoordinationClient(c.readAnywhere("holdings", prefix)).Holdings(ctx, req)
		return convert(resp.GetHoldings(), wire.HoldingFromProto), resp.GetNextPageToken(), err
	})
}

// holding describes one resource as it is now.
func (c *Client) holding(ctx context.Context, name hawser.Resource) (hawser.Holding, error) {
	cl, req := c.observe(name)
	for m, err := range follow(ctx, cl, hawserv1.NewCoordinationClient(cl).Observe, req) {
		if err != nil {
			return hawser.Holding{}, err
		}
		return wire.HoldingFromProto(m.GetHolding()), nil
	}
	return hawser.Holding{}, nil // never: follow yields a message or an error
}

// observe returns the call and the request to see a resource as it is, and whenever that changes.
func (c *Client) observe(name hawser.Resource) (*call, *hawserv1.ObserveRequest) {
	return c.readAnywhere("observe", name.String()), &hawserv1.ObserveRequest{
		Resource: wire.ResourceToProto(name), Read: &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_LINEARIZABLE},
	}
}

// Observe follows who owns the agent and who waits for it: first as it is, then
// whenever that changes. When the connection breaks it goes on at another node;
// changes in between are then seen as one. It ends with ctx, or an error.
func (a *Agent) Observe(ctx context.Context) iter.Seq2[hawser.Holding, error] {
	if a.err != nil {
		return failed[hawser.Holding](a.err)
	}
	return func(yield func(hawser.Holding, error) bool) {
		cl, req := a.client.observe(claimOf(a.id))
		for m, err := range resume(ctx, cl, hawserv1.NewCoordinationClient(cl).Observe, req) {
			if !yield(wire.HoldingFromProto(m.GetHolding()), err) {
				return
			}
		}
	}
}
