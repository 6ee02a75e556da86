// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"fmt"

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
	return &hawser.Error{Code: hawser.CodeInvalid, Op: op, Key: agent.String(), Msg: "needs the number of a version; they count from 1"}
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
	a.adopt(v, hawser.Generation(resp.GetHeader().GetGeneration()))
	return v, nil
}

// checkCreated checks that a node responded with a version of the requested agent.
func checkCreated(id hawser.RequestID, v hawser.Version) error {
	if v.Agent == id.Agent && v.Number != 0 {
		return nil
	}
	return &hawser.UnknownOutcomeError{RequestID: id, Err: &hawser.Error{
		Code: hawser.CodeCorrupt, Op: id.Kind.String(), Key: id.Agent.String(),
		Msg: fmt.Sprintf("the node answered with version %d of %q", v.Number, v.Agent),
	}}
}
