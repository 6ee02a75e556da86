// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"iter"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Delete removes the agent and all its versions. [Agent.Undelete] can restore them for 7 days,
// unless [Purge] is given or the nodes need the space. Delete is conditional on the head that the
// handle last restored or saved; a handle that has seen no version deletes the current head. A
// later save recreates the agent and continues its version numbers.
//
// Delete ends any claim on the agent. An owner should use [Claim.Delete] instead, which succeeds
// only while the claim is valid and keeps the claim.
//
// Errors:
//   - hawser.ErrNotFound if the agent does not exist, unless [Purge] is given
//   - *hawser.ConflictError if the head has changed
//   - *hawser.UnknownOutcomeError, as for [Agent.Save]
func (a *Agent) Delete(ctx context.Context, opts ...DeleteOption) error {
	var o writeOptions
	for _, opt := range opts {
		opt.applyDelete(&o)
	}
	if a.err != nil {
		return a.err
	}
	if err := o.checkID(hawser.RequestDelete, a.id); err != nil {
		return err
	}
	ctx, cancel := a.client.budget(ctx, 0)
	defer cancel()
	if err := a.lock(ctx, "delete"); err != nil {
		return err
	}
	defer a.unlock()
	if o.id != nil {
		return a.sendDelete(ctx, *o.id, &o, !o.first)
	}
	return a.delete(ctx, &o)
}

// delete deletes the agent if its head meets the write condition in o.
func (a *Agent) delete(ctx context.Context, o *writeOptions) error {
	if err := a.resolveCondition(ctx, "delete", o); err != nil {
		return err
	}
	if o.condition == conditionHandle && a.position().head == 0 {
		o.condition = conditionNone
	}
	for renewals := 0; ; renewals++ {
		id, err := a.newDeleteID(ctx, o)
		if err != nil {
			return err
		}
		err = a.sendDelete(ctx, id, o, false)
		if err == nil || renewals == maxReissues || errors.Is(err, hawser.ErrOutcomeUnknown) {
			return err
		}
		moved := errors.Is(err, hawser.ErrConflict) || errors.Is(err, hawser.ErrRequestExpired)
		if !moved || o.condition != conditionNone {
			return a.describeExpired(ctx, id, err)
		}
	}
}

// newDeleteID returns the request id for deleting the head that the condition in o specifies.
// Without a condition, it reads the current head.
func (a *Agent) newDeleteID(ctx context.Context, o *writeOptions) (hawser.RequestID, error) {
	id := hawser.RequestID{Nonce: hawser.NewNonce(), Kind: hawser.RequestDelete, Agent: a.id}
	switch o.condition {
	case conditionHandle:
		p := a.position()
		id.Seen, id.Generation = p.head, p.generation
	case conditionVersion:
		id.Seen, id.Generation = o.expect, hawser.Generation(a.client.generation.Load())
	case conditionNone:
		found, generation, err := a.client.show(ctx, a.id)
		id.Generation = generation
		switch {
		case err == nil && found.Version != nil:
			id.Seen = found.Version.Number
		case o.purge && (err == nil || errors.Is(err, hawser.ErrNotFound)): // purge even a missing agent, because archives may still contain it
		case err != nil:
			return id, err
		default:
			return id, &hawser.Error{Code: hawser.CodeNotFound, Op: "delete", Key: a.id.String(), Msg: "the agent is already deleted"}
		}
	}
	return id, nil
}

// describeExpired converts ErrRequestExpired into a ConflictError. On a first attempt,
// ErrRequestExpired means that the expected head is far behind the actual head.
func (a *Agent) describeExpired(ctx context.Context, id hawser.RequestID, err error) error {
	if !errors.Is(err, hawser.ErrRequestExpired) {
		return err
	}
	found, _, showErr := a.client.show(ctx, a.id)
	if showErr != nil || found.Version == nil {
		return err
	}
	return &hawser.ConflictError{Agent: a.id, Expected: &id.Seen, Head: *found.Version}
}

func (a *Agent) sendDelete(ctx context.Context, id hawser.RequestID, o *writeOptions, repeat bool) error {
	req := &hawserv1.DeleteRequest{Agent: wire.AgentToProto(a.id), Request: wire.RequestToProto(id, 0), Fence: a.fence(o.fence), Purge: o.purge}
	resp, err := hawserv1.NewStateClient(a.client.request("delete", id, repeat)).Delete(ctx, req)
	if err != nil {
		a.recordPending(id, err)
		return err
	}
	generation := hawser.Generation(resp.GetHeader().GetGeneration())
	if p := a.position(); generation != p.generation || resp.GetNumber() > p.seen {
		a.setPosition(position{seen: resp.GetNumber(), generation: generation})
	}
	return nil
}

// Undelete restores an agent that was deleted within the last 7 days, with all its versions, pins
// and effects. Its unconsumed messages are not restored. Undelete returns the newest version, even
// if the agent was not deleted. It moves the handle only as [Agent.Claim] does.
//
// If a new agent has the same name, the deleted versions are restored before the new ones, and the
// head does not change. Use [Agent.Rollback] or [Agent.Fork] to continue from a deleted version.
//
// Errors:
//   - hawser.ErrNotFound if there is nothing to restore
//   - hawser.ErrRefused if a new agent has the name, and a release before 0.2.0 made the delete
//   - hawser.ErrOutcomeUnknown, after which it is safe to retry
func (a *Agent) Undelete(ctx context.Context) (hawser.Version, error) {
	if a.err != nil {
		return hawser.Version{}, a.err
	}
	req := &hawserv1.UndeleteRequest{Agent: wire.AgentToProto(a.id)}
	resp, err := hawserv1.NewStateClient(a.client.change("undelete", a.id.String())).Undelete(ctx, req)
	if err != nil {
		return hawser.Version{}, err
	}
	v := wire.VersionFromProto(resp.GetVersion())
	a.setPosition(a.position().learn(positionAt(v, hawser.Generation(resp.GetHeader().GetGeneration()))))
	return v, nil
}

// DeletedAgents lists the agents that [Agent.Undelete] can restore. It filters and pages like
// [Client.Agents].
func (c *Client) DeletedAgents(ctx context.Context, prefix string, opts ...ListOption) iter.Seq2[hawser.DeletedAgent, error] {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return errorSeq[hawser.DeletedAgent](err)
	}
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.DeletedAgent, string, error) {
		if o.isByTag {
			resp, err := c.findAgents(ctx, &hawserv1.FindAgentsRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token, Deleted: true}, o)
			return convert(resp.GetDeleted(), deletedFromProto), resp.GetNextPageToken(), err
		}
		req := &hawserv1.DeletedAgentsRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewStateClient(c.read("deleted agents", prefix, o)).DeletedAgents(ctx, req)
		return convert(resp.GetAgents(), deletedFromProto), resp.GetNextPageToken(), err
	})
}

func deletedFromProto(m *hawserv1.DeletedAgent) hawser.DeletedAgent {
	return hawser.DeletedAgent{
		ID: hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()}, Versions: m.GetVersions(),
		StoredSize: int64(m.GetStoredSize()), DeletedAt: m.GetDeletedAt().AsTime(), Recreated: m.GetRecreated(),
	}
}
