// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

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

// Claim blocks until this process owns the agent, or ctx ends. The agent need not exist. Call Restore
// if you need the state.
//
// If the program has restored or saved through the handle, the handle stays at that version. A save
// then fails with a *hawser.ConflictError if another writer has saved since; restore after Claim, or
// save with [Overwrite]. Any other handle moves to the head at the time of the grant.
//
// The wait lasts through outages of the cluster and pauses of this process, but the caller may lose
// its place in the queue. Claim fails instead if the client has never reached the cluster, or if a
// lease that was passed to [Under] has ended.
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

// newClaim returns the Claim for the granted hold h, and reports the grant's head to the handle. The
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
	a.setPosition(a.position().learn(p))
	return c
}

func claimOf(id hawser.AgentID) hawser.Resource {
	return hawser.Resource{Kind: hawser.ResourceClaim, Name: id}
}

// Agent returns the handle from which the claim was created.
func (c *Claim) Agent() *Agent { return c.agent }

// Head returns the agent's newest version at the time of the grant, or nil if it had none.
func (c *Claim) Head() *hawser.Version { return c.head }

// BaseEpoch returns the agent's epoch before its first claim; see [hawser.Holding].
func (c *Claim) BaseEpoch() uint64 { return c.grant.GetBaseEpoch() }

// MayBeQuarantined returns false if the node has confirmed with the grant that the agent is not
// quarantined. Otherwise a program must call agent.Allowed before it starts the agent.
func (c *Claim) MayBeQuarantined() bool {
	return c.grant.Quarantined == nil || c.grant.GetQuarantined()
}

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
	return a.UnclaimAt(ctx, found.Epoch, reason)
}

// UnclaimAt is like [Agent.Unclaim] for the epoch that [Agent.Owner] has returned. It never revokes a
// later claim: it fails with hawser.ErrFenced if the agent has been claimed since.
func (a *Agent) UnclaimAt(ctx context.Context, epoch uint64, reason string) error {
	if a.err != nil {
		return a.err
	}
	req := &hawserv1.UnclaimRequest{Agent: wire.AgentToProto(a.id), Epoch: epoch, Reason: reason, Generation: a.client.generation.Load()}
	_, err := hawserv1.NewCoordinationClient(a.client.change("unclaim", a.id.String())).Unclaim(ctx, req)
	return err
}

// Owner returns the agent's owner and waiters.
func (a *Agent) Owner(ctx context.Context) (hawser.Holding, error) {
	if a.err != nil {
		return hawser.Holding{}, a.err
	}
	return a.client.holding(ctx, claimOf(a.id))
}

// local returns the name of an agent within the client's namespace. It usually returns name
// unchanged. Under "hawser agent run", the value of HAWSER_AGENT begins with the namespace, and
// local removes that prefix.
func (c *Client) local(name string) string {
	rest, ok := strings.CutPrefix(name, c.cfg.Namespace+"/")
	if ok && c.cfg.inherited.Resource == hawser.ResourceClaim.String()+":"+name {
		return rest
	}
	return name
}

// inherit returns the claim that "hawser agent run" holds on behalf of this process, or nil if that
// claim has ended. Requesting a new claim would deadlock against the parent process. The returned
// claim has no lease: the parent renews it, and stops this process if the claim is lost.
func (a *Agent) inherit(ctx context.Context) (*Claim, error) {
	found, err := a.Owner(ctx)
	if err != nil || len(found.Holders) == 0 || found.Holders[0].Token != a.token || found.Holders[0].Ending {
		return nil, err
	}
	grant := &hawserv1.AcquireResponse{Token: a.token, BaseEpoch: found.BaseEpoch}
	c := &Claim{hold: &hold{resource: claimOf(a.id), grant: grant}, agent: a}
	if err := a.lock(ctx, "claim"); err != nil {
		return nil, err
	}
	defer a.unlock()
	reader := a.client.Agent(a.id.Name) // the program does not get this state
	reader.setPosition(a.position())
	switch head, err := reader.Restore(ctx, WithoutMessages()); {
	case err == nil:
		c.head = &head.Version
	case !errors.Is(err, hawser.ErrNotFound) && !errors.Is(err, hawser.ErrCorrupt):
		return nil, err
	}
	a.setPosition(a.position().learn(reader.position()))
	a.absence.Store(reader.absence.Load())
	c.ctx, c.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	return c, nil
}

// ReleaseDead ends the lease of a dead instance (Config.Instance) that owns or waits for the agent,
// so that its successor need not wait for the TTL. It reports whether the instance owned the agent.
//
// Call it only after observing that the process has exited, for example as its parent. If the
// process is alive, its writes to the cluster are rejected, but its external actions may overlap
// with those of its successor.
func (a *Agent) ReleaseDead(ctx context.Context, instance string) (owned bool, err error) {
	found, err := a.Owner(ctx)
	if err != nil {
		return false, err
	}
	for _, h := range found.Holders {
		if h.Instance == instance {
			return true, a.client.endLease(ctx, h.Lease)
		}
	}
	for _, w := range found.Waiters {
		if w.Instance == instance {
			return false, a.client.endLease(ctx, w.Lease)
		}
	}
	return false, nil
}

// endLease ends the lease with the given id, which may belong to another process.
func (c *Client) endLease(ctx context.Context, id hawser.LeaseID) error {
	_, err := hawserv1.NewCoordinationClient(c.change("end lease", id.String())).EndLease(ctx, &hawserv1.EndLeaseRequest{Lease: id[:], Generation: c.generation.Load()})
	return err
}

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
// the connection breaks, it resumes on another node and reports the missed changes as one. It stops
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
