// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"encoding/json"

	"github.com/hawserdb/hawser"
)

// jsonContentType is recorded with versions saved by [SaveJSON].
const jsonContentType = "application/json"

// SaveJSON encodes value as JSON and saves it like [Agent.Save]. The content type is
// application/json unless an option overrides it. The error matches hawser.ErrInvalid if value
// cannot be encoded.
func SaveJSON[T any](ctx context.Context, a *Agent, value T, opts ...SaveOption) (hawser.Version, error) {
	return saveJSON(ctx, a.id, a.Save, value, opts)
}

// SaveJSON is the function [SaveJSON] under the claim.
func (c *Claim) SaveJSON(ctx context.Context, value any, opts ...SaveOption) (hawser.Version, error) {
	return saveJSON(ctx, c.agent.id, c.Save, value, opts)
}

func saveJSON(
	ctx context.Context, agent hawser.AgentID, save func(context.Context, []byte, ...SaveOption) (hawser.Version, error), value any, opts []SaveOption,
) (hawser.Version, error) {
	state, err := json.Marshal(value)
	if err != nil {
		return hawser.Version{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "save", Key: agent.String(), Msg: "the value has no JSON form", Err: err}
	}
	return save(ctx, state, append([]SaveOption{ContentType(jsonContentType)}, opts...)...)
}

// RestoreJSON restores a state like [Agent.Restore] and decodes it as JSON. If the state cannot be
// decoded into T, the error matches hawser.ErrInvalid, and the handle's position still moves. To
// also get the version, messages or open effects, call [Agent.Restore] and then
// [Checkpoint.DecodeJSON].
func RestoreJSON[T any](ctx context.Context, a *Agent, opts ...RestoreOption) (T, error) {
	var value, none T
	cp, err := a.Restore(ctx, opts...)
	if err != nil {
		return none, err
	}
	if err := cp.DecodeJSON(&value); err != nil {
		return none, err
	}
	return value, nil
}

// DecodeJSON decodes the state as JSON into value, which must be a pointer. The error matches
// hawser.ErrInvalid if decoding fails.
func (c Checkpoint) DecodeJSON(value any) error {
	if err := json.Unmarshal(c.State, value); err != nil {
		return &hawser.Error{
			Code: hawser.CodeInvalid, Op: "restore", Key: c.Version.Agent.String(),
			Msg: "the state is not JSON of the wanted type; Restore returns it as it is", Err: err,
		}
	}
	return nil
}
