// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Cut records the current versions of several running agents at one revision, so that they can
// later be rolled back together. Select the agents with [CutAgents] or [CutPrefix]. Retention does
// not remove the versions until the cut is deleted.
//
// If a cut with this name exists and has the same agents (or prefix) and label, Cut returns the
// existing cut with its original versions. If the existing cut differs, Cut fails with
// hawser.ErrRequestMismatch.
//
// Errors:
//   - hawser.ErrNotFound if an agent has no version, or the prefix matches no agent
//   - hawser.ErrTooLarge for more than hawser.MaxCutAgents agents
//   - hawser.ErrRefused if the namespace already has hawser.MaxCuts cuts
//   - hawser.ErrOutcomeUnknown, after which it is safe to retry
func (c *Client) Cut(ctx context.Context, name string, opts ...CutOption) (hawser.Cut, error) {
	cut, _, err := c.EnsureCut(ctx, name, opts...)
	return cut, err
}

// EnsureCut is like [Client.Cut], but also reports whether the cut already existed.
func (c *Client) EnsureCut(ctx context.Context, name string, opts ...CutOption) (cut hawser.Cut, existed bool, err error) {
	id, err := c.cutName(name)
	if err != nil {
		return cut, false, err
	}
	var o cutOptions
	for _, opt := range opts {
		opt.applyCut(&o)
	}
	req := &hawserv1.MakeCutRequest{
		Name: wire.AgentToProto(id), Agents: slices.Compact(slices.Sorted(slices.Values(o.agents))), ByPrefix: o.byPrefix, Prefix: o.prefix,
		Label: o.label, Generation: c.generation.Load(),
	}
	switch {
	case o.byPrefix == (len(o.agents) > 0):
		return cut, false, hawser.Errorf(hawser.CodeInvalid, "cut", id.String(), "specify either agents or a prefix")
	case len(req.GetAgents()) > hawser.MaxCutAgents:
		return cut, false, hawser.Errorf(hawser.CodeTooLarge, "cut", id.String(), "%d agents exceed the limit of %d", len(req.GetAgents()), hawser.MaxCutAgents)
	}
	cl := c.change("cut", id.String())
	cl.risk.creates = true
	resp, err := hawserv1.NewCutsClient(cl).MakeCut(ctx, req)
	if err != nil {
		return cut, false, err
	}
	// Report that the cut already existed only if this was the first attempt. Otherwise an earlier
	// attempt of this call may have created the cut.
	return wire.CutFromProto(resp.GetCut()), resp.GetRepeated() && cl.attempts == 1, nil
}

func (c *Client) cutName(name string) (hawser.AgentID, error) {
	id, err := hawser.NewAgentID(c.cfg.Namespace, name)
	if err != nil {
		err = fmt.Errorf("cut: %w", err)
	}
	return id, err
}

// Cuts lists the cuts of the namespace by name, without their agents. The iteration stops at the
// first error.
func (c *Client) Cuts(ctx context.Context, opts ...ListOption) iter.Seq2[hawser.Cut, error] {
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.Cut, string, error) {
		req := &hawserv1.ListCutsRequest{Namespace: c.cfg.Namespace, Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewCutsClient(c.read("cuts", c.cfg.Namespace, o)).ListCuts(ctx, req)
		return convert(resp.GetCuts(), wire.CutFromProto), resp.GetNextPageToken(), err
	})
}

// ShowCut returns a cut with its agents. For an agent that can no longer be restored, the result
// includes the reason.
func (c *Client) ShowCut(ctx context.Context, name string) (hawser.Cut, error) {
	id, err := c.cutName(name)
	if err != nil {
		return hawser.Cut{}, err
	}
	cut, _, err := c.showCut(ctx, id)
	return cut, err
}

func (c *Client) showCut(ctx context.Context, id hawser.AgentID) (cut hawser.Cut, generation hawser.Generation, err error) {
	req := &hawserv1.ShowCutRequest{Name: wire.AgentToProto(id)}
	resp, err := hawserv1.NewCutsClient(c.read("cut", id.String(), readOptions{})).ShowCut(ctx, req)
	cut, generation = wire.CutFromProto(resp.GetCut()), hawser.Generation(resp.GetHeader().GetGeneration())
	return cut, generation, err
}

// RollbackTo atomically rolls the agents of a cut back to it. For each agent, it aborts undecided
// transactions, ends the claim, increments the epoch if the agent was ever claimed, and appends a
// version with the content of the one in the cut, even if the agent is already at that version.
//
// The agents continue as if they had stopped at the cut. Messages that were pending then return, and
// those that the agents have sent to each other since disappear. Read the report's warnings: they name
// the work that cannot be undone, such as messages to other agents.
//
// Afterward, the cluster rejects saves, votes and releases under the earlier claims, and saves
// based on the earlier heads unless they use [Overwrite]. An instance that was waiting for an agent
// gets it next, in the rolled-back state. Agents created after the cut are not affected.
//
// If any agent cannot be rolled back, nothing changes, and the error matches hawser.ErrRefused and
// lists those agents. Use [LeaveOut] to roll back the others anyway. With [DryRun], nothing
// changes, and the report shows what would happen.
//
// The error matches hawser.ErrNotFound if the cut does not exist. After a
// *hawser.UnknownOutcomeError, retry with [RepeatOf] and the error's id; the rollback is never
// executed twice.
func (c *Client) RollbackTo(ctx context.Context, name string, opts ...RollbackOption) (hawser.RollbackReport, error) {
	id, err := c.cutName(name)
	if err != nil {
		return hawser.RollbackReport{}, err
	}
	var o rollbackOptions
	for _, opt := range opts {
		opt.applyRollback(&o)
	}
	ctx, cancel := c.budget(ctx, 0)
	defer cancel()
	if o.dryRun {
		return c.planRollback(ctx, id)
	}
	request, repeat, err := c.rollbackID(ctx, id, &o)
	if err != nil {
		return hawser.RollbackReport{}, err
	}
	return c.sendRollbackTo(ctx, request, repeat, &o)
}

// rollbackID returns the request id from the options, if there is one. Otherwise it reads the cut
// and returns a new id that includes the cut's revision.
func (c *Client) rollbackID(ctx context.Context, name hawser.AgentID, o *rollbackOptions) (id hawser.RequestID, repeat bool, err error) {
	if o.id != nil {
		if o.id.Kind != hawser.RequestCutRollback || o.id.Agent != name || o.id.Expect == nil {
			return id, false, hawser.Errorf(hawser.CodeInvalid, "rollback", name.String(), "the request ID belongs to a %s of %q", o.id.Kind, o.id.Agent)
		}
		return *o.id, true, nil
	}
	cut, generation, err := c.showCut(ctx, name)
	revision := uint64(cut.Revision)
	return hawser.RequestID{
		Nonce: hawser.NewNonce(), Kind: hawser.RequestCutRollback, Agent: name, Generation: generation, Seen: cut.RolledBack, Expect: &revision,
	}, false, err
}

func (c *Client) sendRollbackTo(ctx context.Context, id hawser.RequestID, repeat bool, o *rollbackOptions) (hawser.RollbackReport, error) {
	req := &hawserv1.RollbackToRequest{
		Name: wire.AgentToProto(id.Agent), Request: wire.RequestToProto(id, 0), Revision: *id.Expect, LeaveOut: o.leaveOut,
		Instance: c.cfg.Instance, Reason: o.reason,
	}
	resp, err := hawserv1.NewCutsClient(c.request("rollback", id, repeat)).RollbackTo(ctx, req)
	if err != nil {
		return hawser.RollbackReport{}, err
	}
	return hawser.RollbackReport{
		Cut: id.Agent, Repeated: resp.GetRepeated(), Revision: hawser.Revision(resp.GetHeader().GetRevision()), Time: resp.GetTime().AsTime(),
		Agents: convert(resp.GetAgents(), wire.AgentRollbackFromProto), Newer: wire.AgentsFromNode(resp.GetNewer()),
	}, nil
}

func (c *Client) planRollback(ctx context.Context, name hawser.AgentID) (hawser.RollbackReport, error) {
	req := &hawserv1.PlanRollbackRequest{Name: wire.AgentToProto(name)}
	resp, err := hawserv1.NewCutsClient(c.read("rollback", name.String(), readOptions{})).PlanRollback(ctx, req)
	if err != nil {
		return hawser.RollbackReport{}, err
	}
	return hawser.RollbackReport{
		Cut: name, DryRun: true, Revision: hawser.Revision(resp.GetHeader().GetRevision()), Time: resp.GetHeader().GetMachineTime().AsTime(),
		Agents: convert(resp.GetAgents(), wire.AgentRollbackFromProto), Newer: wire.AgentsFromNode(resp.GetNewer()), Problem: resp.GetProblem(),
	}, nil
}

// DeleteCut deletes a cut, which makes its versions subject to retention again. The error matches
// hawser.ErrNotFound if the cut does not exist.
func (c *Client) DeleteCut(ctx context.Context, name string) error {
	id, err := c.cutName(name)
	if err != nil {
		return err
	}
	ctx, cancel := c.budget(ctx, 0)
	defer cancel()
	cut, generation, err := c.showCut(ctx, id)
	if err != nil {
		return err
	}
	// Include the revision, so that a delayed attempt cannot delete a newer cut with the same name.
	req := &hawserv1.DeleteCutRequest{Name: wire.AgentToProto(id), Revision: uint64(cut.Revision), Generation: uint64(generation)}
	_, err = hawserv1.NewCutsClient(c.change("delete cut", id.String())).DeleteCut(ctx, req)
	return err
}

// CutOption is an option of [Client.Cut].
type CutOption interface{ applyCut(o *cutOptions) }

type cutOptions struct {
	agents   []string
	byPrefix bool
	prefix   string
	label    string
}

type cutOption func(o *cutOptions)

func (f cutOption) applyCut(o *cutOptions) { f(o) }

// CutAgents selects the agents of a cut by name. Each agent must have a version. Repeated options
// accumulate.
func CutAgents(names ...string) CutOption {
	return cutOption(func(o *cutOptions) { o.agents = append(o.agents, names...) })
}

// CutPrefix selects all agents that have a version and whose names start with the segments of
// prefix, as in [Client.Agents]. An empty prefix selects the whole namespace.
func CutPrefix(prefix string) CutOption {
	return cutOption(func(o *cutOptions) { o.byPrefix, o.prefix = true, prefix })
}

// CutLabel sets the cut's description, of at most hawser.MaxCutLabel bytes.
func CutLabel(label string) CutOption {
	return cutOption(func(o *cutOptions) { o.label = label })
}

// RollbackOption is an option of [Client.RollbackTo].
type RollbackOption interface{ applyRollback(o *rollbackOptions) }

type rollbackOptions struct {
	dryRun   bool
	leaveOut bool
	reason   string
	id       *hawser.RequestID
}

type rollbackOption func(o *rollbackOptions)

func (f rollbackOption) applyRollback(o *rollbackOptions) { f(o) }

// LeaveOut skips agents that cannot be rolled back, instead of rejecting the whole rollback.
func LeaveOut() RollbackOption { return rollbackOption(func(o *rollbackOptions) { o.leaveOut = true }) }

// BecauseOf sets the reason that is reported to the rolled-back agents, of at most hawser.MaxReason
// bytes.
func BecauseOf(reason string) RollbackOption {
	return rollbackOption(func(o *rollbackOptions) { o.reason = reason })
}

// RepeatOf retries a rollback whose outcome is unknown. Pass the id from its
// *hawser.UnknownOutcomeError, and the same options. If the rollback was already executed, the
// report describes that execution; it is never executed twice.
func RepeatOf(id hawser.RequestID) RollbackOption {
	return rollbackOption(func(o *rollbackOptions) { o.id = &id })
}
