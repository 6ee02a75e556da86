// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Lease lets one process hold many claims and locks with a single heartbeat; see [Under]. If the
// process dies, all of them are released together. Create one with [Client.OpenLease]. A Lease is
// safe for concurrent use.
//
// Each claim or lock has its own fence and its own Done channel. Releasing, handing over or
// revoking one does not affect the others. If the lease is lost, all of them are lost.
type Lease struct {
	lease *lease
	// claimSem is a lock that is held while ClaimAny runs.
	claimSem chan struct{}
}

// OpenLease opens a lease that outlives this process by ttl, from 500 ms to one hour; 0 means
// hawser.DefaultTTL. The client renews the lease six times per TTL until it is released.
func (c *Client) OpenLease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	ttl = cmp.Or(ttl, hawser.DefaultTTL)
	l, err := c.openLease(ctx, ttl, nil)
	if err != nil {
		return nil, err
	}
	return &Lease{lease: l, claimSem: make(chan struct{}, 1)}, nil
}

// Under acquires the claim or lock under l, which must be a lease of the same client. The lease's
// TTL applies. A lease can have at most 10,000 holds. Sharing a lease does not share the resource:
// if the lease already holds or waits for it, the second caller waits until the first releases it.
func Under(l *Lease) HoldOption { return func(o *holdOptions) { o.under = l } }

// Done returns a channel that is closed when the lease is lost or released.
func (l *Lease) Done() <-chan struct{} { return l.lease.ctx.Done() }

// Err returns nil until Done is closed. After that, it returns an error that matches
// hawser.ErrOwnershipLost and explains the loss.
func (l *Lease) Err() error {
	if l.lease.ctx.Err() == nil {
		return nil
	}
	return context.Cause(l.lease.ctx)
}

// Release ends the lease and releases all claims and locks under it.
func (l *Lease) Release(ctx context.Context) error { return l.lease.release(ctx) }

// maxHolds is the maximum number of holds under one lease.
const maxHolds = 10_000

// ClaimAny claims up to n free agents under prefix, using this lease. An agent is free if it has a
// version, no owner and no waiter. ClaimAny does not wait, and claims at most 256 agents per call;
// n = 0 claims none. The claims are like those from [Agent.Claim], except that their heads lack
// Labels and DerivedFrom.
//
// The result agents is the number of agents under prefix that have a version, regardless of their
// owner. With 10,000 agents or more, this number and the set of free agents may lag by a few
// seconds.
//
// The prefix consists of whole segments: "crew" matches crew and crew/a, and "crew/" matches only
// crew/a.
//
// A failed call may still have claimed agents. The next call returns those too, so it can return
// more than n claims.
func (l *Lease) ClaimAny(ctx context.Context, prefix string, n int) (claims []*Claim, agents int, err error) {
	if n < 0 {
		return nil, 0, &hawser.Error{Code: hawser.CodeInvalid, Op: "claim any", Key: prefix, Msg: "a negative number of agents"}
	}
	if !l.lease.live() {
		return nil, 0, l.Err()
	}
	select {
	case l.claimSem <- struct{}{}:
		defer func() { <-l.claimSem }()
	case <-ctx.Done():
		return nil, 0, notStarted("claim any", prefix, ctx.Err())
	}
	resp, err := l.askAny(ctx, prefix, l.lease.holds.beginClaimAny(prefix), n)
	if err != nil {
		return nil, 0, err
	}
	for _, m := range resp.GetClaims() {
		id, err := wire.AgentFromProto(m.GetAgent())
		if err != nil {
			return claims, int(resp.GetAgents()), err
		}
		grant := &hawserv1.AcquireResponse{Header: resp.GetHeader(), Granted: true, Token: m.GetToken(), Head: m.GetHead(), Seen: m.GetSeen()}
		if h := l.lease.holds.adopt(claimOf(id), grant); h != nil {
			claims = append(claims, l.lease.client.Agent(id.Name).newClaim(h))
		}
	}
	return claims, int(resp.GetAgents()), nil
}

func (l *Lease) askAny(ctx context.Context, prefix string, known, n int) (*hawserv1.ClaimAnyResponse, error) {
	c := l.lease.client
	req := &hawserv1.ClaimAnyRequest{
		Lease: l.lease.id[:], Namespace: c.cfg.Namespace, Prefix: prefix, Known: uint32(min(known, maxHolds)), More: uint32(min(n, maxHolds)),
		Generation: l.lease.generation,
	}
	return hawserv1.NewCoordinationClient(c.change("claim any", prefix)).ClaimAny(ctx, req)
}
