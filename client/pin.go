// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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
