// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim is the exclusive ownership of an agent. Its writes carry the claim's fence, and the cluster
// rejects all other writes to the agent while the claim lasts. Create one with [Agent.Claim]. A
// Claim is safe for concurrent use.
type Claim struct {
	*hold

	agent *Agent
	head  *hawser.Version
}

// Claim blocks until this process owns the agent, or ctx ends. The agent need not exist. Claim
// moves the handle to the head at the time of the grant, as Restore would, so the first save
// follows the previous owner's last save. Call Restore if you need the state.
//
// Once an agent has been claimed, every write to it requires a claim, until [Agent.Unclaim] is
// called.
//
// Under "hawser agent run", a handle created with the value of HAWSER_AGENT immediately inherits
// that command's claim. The options are then ignored, and Release leaves the claim with the
// command.
func (a *Agent) Claim(ctx context.Context, opts ...HoldOption) (*Claim, error) {
	if a.err != nil {
		return nil, a.err
	}
	if a.isInherited {
		if claim, err := a.inherit(ctx); claim != nil || err != nil {
			return claim, err
		}
	}
	o := holdOptionsOf(opts)
	o.capacity = 0
	h, err := a.client.acquire(ctx, claimOf(a.id), o)
	if err != nil {
		return nil, err
	}
	if err := a.lock(ctx, "claim"); err != nil {
		h.abandon()
		return nil, err
	}
	defer a.unlock()
	return a.newClaim(h), nil
}

// newClaim returns the Claim for the granted hold h, and moves the handle to the grant's head. The
// caller holds the handle's lock.
func (a *Agent) newClaim(h *hold) *Claim {
	c := &Claim{hold: h, agent: a}
	generation := hawser.Generation(h.grant.GetHeader().GetGeneration())
	p := position{seen: h.grant.GetSeen(), generation: generation}
	if h.grant.GetHead() != nil {
		head := wire.VersionFromProto(h.grant.GetHead())
		c.head, p = &head, positionAt(head, generation)
		p.seen = h.grant.GetSeen()
	}
	a.setPosition(p)
	return c
}

func claimOf(id hawser.AgentID) hawser.Resource {
	return hawser.Resource{Kind: hawser.ResourceClaim, Name: id}
}

// Agent returns the handle from which the claim was created.
func (c *Claim) Agent() *Agent { return c.agent }

// Head returns the agent's newest version at the time of the grant, or nil if it had none.
func (c *Claim) Head() *hawser.Version { return c.head }

// Save is [Agent.Save] under the claim. It sends nothing once the claim is lost. A save that is
// already in flight is executed only if the claim is still valid; otherwise the error matches
// hawser.ErrFenced.
func (c *Claim) Save(ctx context.Context, state []byte, opts ...SaveOption) (hawser.Version, error) {
	if err := c.check(); err != nil {
		return hawser.Version{}, err
	}
	return c.agent.Save(ctx, state, append(slices.Clip(opts), WithFence(c.grant.GetToken()))...)
}

// Restore returns the newest state, as [Agent.Restore] does.
func (c *Claim) Restore(ctx context.Context, opts ...RestoreOption) (Checkpoint, error) {
	return c.agent.Restore(ctx, opts...)
}

// Rollback is [Agent.Rollback] under the claim.
func (c *Claim) Rollback(ctx context.Context, number uint64, opts ...WriteOption) (hawser.Version, error) {
	if err := c.check(); err != nil {
		return hawser.Version{}, err
	}
	return c.agent.Rollback(ctx, number, append(slices.Clip(opts), WithFence(c.grant.GetToken()))...)
}

// Delete is [Agent.Delete] under the claim. The claim remains valid.
func (c *Claim) Delete(ctx context.Context, opts ...DeleteOption) error {
	if err := c.check(); err != nil {
		return err
	}
	return c.agent.Delete(ctx, append(slices.Clip(opts), WithFence(c.grant.GetToken()))...)
}

func (c *Claim) check() error {
	if c.live() {
		return nil
	}
	return c.Err()
}

// Handover transfers the agent from its owner to the instance to, which must be waiting for it. The
// owner's writes are rejected immediately. The new instance gets the agent when the owner has
// stopped or its TTL has elapsed.
func (a *Agent) Handover(ctx context.Context, to, reason string) error {
	found, err := a.Owner(ctx)
	if err != nil {
		return err
	}
	req := &hawserv1.HandoverRequest{Agent: wire.AgentToProto(a.id), Epoch: found.Epoch, To: to, Reason: reason, Generation: a.client.generation.Load()}
	_, err = hawserv1.NewCoordinationClient(a.client.change("hand over", a.id.String())).Handover(ctx, req)
	return err
}

// Unclaim revokes the current claim, if any, and allows writes without a claim until the agent is
// claimed again. A waiting instance still gets the agent.
func (a *Agent) Unclaim(ctx context.Context, reason string) error {
	found, err := a.Owner(ctx)
	if err != nil {
		return err
	}
	req := &hawserv1.UnclaimRequest{Agent: wire.AgentToProto(a.id), Epoch: found.Epoch, Reason: reason, Generation: a.client.generation.Load()}
	_, err = hawserv1.NewCoordinationClient(a.client.change("unclaim", a.id.String())).Unclaim(ctx, req)
	return err
}

// Owner returns the agent's owner and waiters.
func (a *Agent) Owner(ctx context.Context) (hawser.Holding, error) {
	if a.err != nil {
		return hawser.Holding{}, a.err
	}
	return a.client.holding(ctx, claimOf(a.id))
}
