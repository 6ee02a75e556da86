// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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
	target := a.client.Agent(name) // a new handle can only create the agent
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
