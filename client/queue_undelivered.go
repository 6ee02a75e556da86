// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
)

// releaseUndelivered releases the claims of a canceled call, and leaves their agents due. A repeat
// with the same leases ends that call at the leader, and returns its claims. The repeat names a
// topic that no agent has, so that it gets no others.
func (c *Client) releaseUndelivered(ctx context.Context, canceled *hawserv1.ClaimDueRequest) error {
	repeat := &hawserv1.ClaimDueRequest{
		Namespace: canceled.GetNamespace(), Prefix: canceled.GetPrefix(), Instance: canceled.GetInstance(),
		Leases: canceled.GetLeases(), Ttl: canceled.GetTtl(), Topics: []*hawserv1.Topic{{Name: rand.Text()}},
	}
	cl := c.dueCall(repeat)
	cl.needsConnection = true // a stop neither waits for a dead cluster, nor starts a folder's node again
	messages, _, err := askDue(ctx, cl, repeat)
	for _, resp := range messages {
		claims, generation := resp.GetClaims(), resp.GetHeader().GetGeneration()
		release := func(i int) error { return c.releaseUnused(ctx, claims[i], generation) }
		err = errors.Join(err, async.Each(len(claims), hawser.MaxDueClaims, release))
	}
	return err
}

// releaseUnused ends a claim that the client has not adopted. Without the postponement, an agent
// that was due only because of an expired claim would leave its queue.
func (c *Client) releaseUnused(ctx context.Context, m *hawserv1.DueClaim, generation uint64) error {
	agent := m.GetHead().GetAgent()
	postpone := &hawserv1.PostponeRequest{Agent: agent, Fence: m.GetToken()}
	if _, err := hawserv1.NewQueuesClient(c.change("postpone", agent.GetName())).Postpone(ctx, postpone); err != nil {
		return err
	}
	end := &hawserv1.EndLeaseRequest{Lease: m.GetLease(), Generation: generation}
	_, err := hawserv1.NewCoordinationClient(c.change("end lease", agent.GetName())).EndLease(ctx, end)
	return err
}
