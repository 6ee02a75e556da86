// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Rollback makes an earlier version the head again, by appending a new version with the same
// content. It removes nothing, and sends and stores no content. By default, it is conditional on
// the head that the handle last restored or saved. The handle moves to the new version.
//
// Errors: those of [Agent.Save], and hawser.ErrNotFound, hawser.ErrVersionGone or hawser.ErrCorrupt
// for the earlier version.
func (a *Agent) Rollback(ctx context.Context, number uint64, opts ...WriteOption) (hawser.Version, error) {
	var o writeOptions
	for _, opt := range opts {
		opt.applyDelete(&o)
	}
	if a.err != nil {
		return hawser.Version{}, a.err
	}
	if err := checkNumber("rollback", a.id, number); err != nil {
		return hawser.Version{}, err
	}
	if err := o.checkID(hawser.RequestRollback, a.id); err != nil {
		return hawser.Version{}, err
	}
	ctx, cancel := a.client.budget(ctx, 0)
	defer cancel()
	if err := a.lock(ctx, "rollback"); err != nil {
		return hawser.Version{}, err
	}
	defer a.unlock()
	return a.write(ctx, hawser.RequestRollback, &o, func(ctx context.Context, id hawser.RequestID, repeat bool) (hawser.Version, error) {
		return a.sendRollback(ctx, number, &o, id, repeat)
	})
}

func checkNumber(op string, agent hawser.AgentID, number uint64) error {
	if number != 0 {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: agent.String(), Msg: "a version number is required; numbers start at 1"}
}

func (a *Agent) sendRollback(ctx context.Context, number uint64, o *writeOptions, id hawser.RequestID, repeat bool) (hawser.Version, error) {
	if !o.force {
		o.fence = a.fence(o.fence)
	}
	req := &hawserv1.RollbackRequest{
		Agent: wire.AgentToProto(a.id), Request: wire.RequestToProto(id, 0), ExpectVersion: id.Expect, Version: number,
		Instance: a.client.cfg.Instance, Fence: o.fence, Force: o.force,
	}
	resp, err := hawserv1.NewStateClient(a.client.request("rollback", id, repeat)).Rollback(ctx, req)
	v := wire.VersionFromProto(resp.GetVersion())
	if err == nil {
		err = checkCreated(id, v)
	}
	if err != nil {
		a.recordPending(id, err)
		return hawser.Version{}, err
	}
	a.adopt(ctx, v, hawser.Generation(resp.GetHeader().GetGeneration()))
	return v, nil
}

// checkCreated checks that a node responded with a version of the requested agent.
func checkCreated(id hawser.RequestID, v hawser.Version) error {
	if v.Agent == id.Agent && v.Number != 0 {
		return nil
	}
	return &hawser.UnknownOutcomeError{RequestID: id, Err: hawser.Errorf(hawser.CodeCorrupt, id.Kind.String(), id.Agent.String(),
		"the node unexpectedly returned version %d of %q", v.Number, v.Agent)}
}

// Fork creates an agent in the same namespace, and returns its first version. That version has the
// content of this agent's head, or of the version given by [AtVersion]. No content is sent or
// stored, regardless of its size. Later saves of either agent do not affect the other. The handle
// does not move; use [Client.Agent] to get a handle for the new agent.
//
// Errors:
//   - *hawser.ConflictError if the new agent already exists
//   - hawser.ErrNotFound, hawser.ErrVersionGone or hawser.ErrCorrupt for the source version
//   - *hawser.UnknownOutcomeError, as for [Agent.Save], with an id that names the new agent
func (a *Agent) Fork(ctx context.Context, name string, opts ...ForkOption) (hawser.Version, error) {
	var o forkOptions
	for _, opt := range opts {
		opt.applyFork(&o)
	}
	target := a.client.Agent(name) // a fresh handle has seen no version, so its write requires that the agent does not exist
	if a.err != nil {
		return hawser.Version{}, a.err
	}
	if target.err != nil {
		return hawser.Version{}, target.err
	}
	if err := o.checkID(hawser.RequestFork, target.id); err != nil {
		return hawser.Version{}, err
	}
	ctx, cancel := a.client.budget(ctx, 0)
	defer cancel()
	return target.write(ctx, hawser.RequestFork, &o.writeOptions, func(ctx context.Context, id hawser.RequestID, repeat bool) (hawser.Version, error) {
		return target.sendFork(ctx, a.id, &o, id, repeat)
	})
}

func (a *Agent) sendFork(ctx context.Context, source hawser.AgentID, o *forkOptions, id hawser.RequestID, repeat bool) (hawser.Version, error) {
	req := &hawserv1.ForkRequest{
		Agent: wire.AgentToProto(a.id), Request: wire.RequestToProto(id, 0), Source: wire.AgentToProto(source), SourceVersion: o.version,
		Instance: a.client.cfg.Instance, Fence: o.fence,
	}
	cl := a.client.request("fork", id, repeat)
	cl.risk.needs, cl.throttled = []hawser.AgentID{a.id}, true
	resp, err := hawserv1.NewStateClient(cl).Fork(ctx, req)
	v := wire.VersionFromProto(resp.GetVersion())
	if err == nil {
		err = checkCreated(id, v)
	}
	if err != nil {
		return hawser.Version{}, err
	}
	a.client.cache.fork(source, versionMeta{
		agent: a.id, number: v.Number, generation: hawser.Generation(resp.GetHeader().GetGeneration()), sha: v.SHA256,
	})
	return v, nil
}

// Pin protects a version from retention until it is unpinned or the agent is deleted. Pinning a
// pinned version has no effect.
//
// The last call wins. The client retries a call whose response was lost, and the retry can undo a
// concurrent [Agent.Unpin] by another client.
//
// Errors: hawser.ErrNotFound, hawser.ErrVersionGone, hawser.ErrRefused beyond hawser.MaxPins, and
// hawser.ErrOutcomeUnknown, after which the call should be repeated.
func (a *Agent) Pin(ctx context.Context, number uint64) (hawser.Version, error) {
	return a.pin(ctx, "pin", number, true)
}

// Unpin undoes [Agent.Pin], and returns the same errors. Unpinning a version that is not pinned has
// no effect.
func (a *Agent) Unpin(ctx context.Context, number uint64) (hawser.Version, error) {
	return a.pin(ctx, "unpin", number, false)
}

func (a *Agent) pin(ctx context.Context, op string, number uint64, pinned bool) (hawser.Version, error) {
	if a.err != nil {
		return hawser.Version{}, a.err
	}
	if err := checkNumber(op, a.id, number); err != nil {
		return hawser.Version{}, err
	}
	req := &hawserv1.PinRequest{Agent: wire.AgentToProto(a.id), Version: number, Pinned: pinned}
	resp, err := hawserv1.NewStateClient(a.client.change(op, hawser.VersionRef{Agent: a.id, Number: number}.String())).Pin(ctx, req)
	return wire.VersionFromProto(resp.GetVersion()), err
}

// RemoveVersions permanently removes up to hawser.MaxRemoved versions, either all of them or none.
// It ignores versions that are already removed, so it is idempotent.
//
// Errors:
//   - hawser.ErrRefused if a version is the head, is pinned or is in a cut; the message specifies
//     which
//   - hawser.ErrNotFound if a number was never assigned
//   - hawser.ErrOutcomeUnknown if the versions may have been removed
func (a *Agent) RemoveVersions(ctx context.Context, versions ...uint64) error {
	if a.err != nil {
		return a.err
	}
	if len(versions) == 0 || len(versions) > hawser.MaxRemoved {
		return hawser.Errorf(hawser.CodeInvalid, "remove", a.id.String(), "got %d versions, expected 1 to %d", len(versions), hawser.MaxRemoved)
	}
	for _, number := range versions {
		if err := checkNumber("remove", a.id, number); err != nil {
			return err
		}
	}
	req := &hawserv1.RemoveVersionsRequest{Agent: wire.AgentToProto(a.id), Versions: versions}
	_, err := hawserv1.NewStateClient(a.client.change("remove", a.id.String())).RemoveVersions(ctx, req)
	return err
}
