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

// Holdings lists the claims or locks that have a holder or waiter, sorted by name. It includes
// names that start with the segments of prefix, or the whole namespace if prefix is empty.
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

// holding returns the current holders and waiters of a resource.
func (c *Client) holding(ctx context.Context, name hawser.Resource) (hawser.Holding, error) {
	cl, req := c.observe(name)
	for m, err := range follow(ctx, cl, hawserv1.NewCoordinationClient(cl).Observe, req) {
		if err != nil {
			return hawser.Holding{}, err
		}
		return wire.HoldingFromProto(m.GetHolding()), nil
	}
	return hawser.Holding{}, nil // unreachable: follow yields a message or an error
}

// observe returns the call and the request for streaming a resource's current state and its
// changes.
func (c *Client) observe(name hawser.Resource) (*call, *hawserv1.ObserveRequest) {
	return c.readAnywhere("observe", name.String()), &hawserv1.ObserveRequest{
		Resource: wire.ResourceToProto(name), Read: &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_LINEARIZABLE},
	}
}

// Observe yields the agent's current owner and waiters, and yields again whenever they change. If
// the connection breaks, it resumes on another node and merges the changes that it missed. It stops
// when ctx ends or an error occurs.
func (a *Agent) Observe(ctx context.Context) iter.Seq2[hawser.Holding, error] {
	if a.err != nil {
		return errorSeq[hawser.Holding](a.err)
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
