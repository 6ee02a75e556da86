// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/delta"
)

const deltaType = "application/vnd.hawser.delta"

// patch applies a delta to the version base of an agent, and reserves the memory for the result. The
// result may have up to maxSize bytes.
func (c *carrying) patch(ctx context.Context, a *client.Agent, base uint64, difference []byte, maxSize int64) (*client.Patched, error) {
	info, err := delta.Inspect(difference)
	if err != nil || info.Size > maxSize || info.BaseSize > hawser.MaxStateSize {
		return nil, invalid("delta", "the body is not a valid delta, or the resulting state is too large")
	}
	if err := c.reservation.grow(int(info.Size)); err != nil {
		return nil, err
	}
	patched, err := a.Patch(ctx, base, difference)
	switch {
	case err == nil || errors.Is(err, errLoad):
		return patched, err
	case errors.Is(err, hawser.ErrTooLarge):
		return nil, needsWhole(a, fmt.Sprintf("this node lacks the memory to apply a delta to version %d", base))
	case errors.Is(err, hawser.ErrKeyframeNeeded):
		return nil, needsWhole(a, fmt.Sprintf("the delta does not apply to version %d", base))
	}
	return nil, needsWhole(a, fmt.Sprintf("version %d does not exist", base))
}

// restoreDelta restores a state as a delta against in.Base, or whole if the cluster has no such delta.
func (s *Server) restoreDelta(ctx context.Context, in *restoreRequest) (*stateAnswer, error) {
	if in.Base == 0 || in.BaseHash == (hexHash{}) || in.Range != (span{}) {
		return nil, invalid("base", "requires both base and base_sha256, and cannot be combined with Range")
	}
	base, err := in.agent().ShowVersion(ctx, in.Base, client.Stale())
	if errors.Is(err, hawser.ErrNotFound) { // the node may not have applied that version yet
		base, err = in.agent().ShowVersion(ctx, in.Base, in.Consistency.options()...)
	}
	if err != nil || base.SHA256 != hawser.Hash(in.BaseHash) { // the restore reports any error that is not about the base
		return s.restoreFrom(ctx, in, client.Checkpoint{}, false)
	}
	out, err := s.restoreFrom(ctx, in, client.Checkpoint{Version: base}, true)
	if err == nil && out.delta != nil {
		out.DeltaOf = mediaType(out.found)
	}
	return out, err
}

func needsWhole(a *client.Agent, why string) error {
	return &hawser.Error{Code: hawser.CodeKeyframeNeeded, Op: "save", Key: a.ID().String(), Msg: why + "; send the whole state"}
}
