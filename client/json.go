// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/exact"
	"github.com/hawserdb/hawser/client/internal/roundtrip"
)

// jsonContentType is recorded with versions saved by [SaveJSON].
const jsonContentType = "application/json"

// SaveJSON encodes value as JSON and saves it like [Agent.Save]. The content type is
// application/json unless an option overrides it.
//
// The error matches hawser.ErrInvalid if value cannot be encoded, or if a restore would not return some of
// its data, such as that of an unexported field. The tag `json:"-"` marks a field that is meant to be lost.
func SaveJSON[T any](ctx context.Context, a *Agent, value T, opts ...SaveOption) (hawser.Version, error) {
	return a.saveJSON(ctx, a.Save, value, opts)
}

// SaveJSON is like the function [SaveJSON], but saves under the claim.
func (c *Claim) SaveJSON(ctx context.Context, value any, opts ...SaveOption) (hawser.Version, error) {
	return c.agent.saveJSON(ctx, c.Save, value, opts)
}

func (a *Agent) saveJSON(
	ctx context.Context, save func(context.Context, []byte, ...SaveOption) (hawser.Version, error), value any, opts []SaveOption,
) (hawser.Version, error) {
	state, err := a.encodeJSON(ctx, value)
	if err != nil {
		return hawser.Version{}, err
	}
	return save(ctx, state, append([]SaveOption{ContentType(jsonContentType)}, opts...)...)
}

// encodeJSON encodes a state, which is presumably as large as the handle's last one.
func (a *Agent) encodeJSON(ctx context.Context, value any) ([]byte, error) {
	defer a.client.codecGate.Enter(ctx, int(a.position().size)).Leave()
	state, err := json.Marshal(value)
	if err != nil {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "save", Key: a.id.String(), Msg: "cannot encode the value as JSON", Err: err}
	}
	if err := roundtrip.CheckState(value, state); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "save", Key: a.id.String(), Msg: fmt.Sprintf("cannot store the %T", value), Err: err}
	}
	return state, nil
}

// RestoreJSON restores a state like [Agent.Restore] and decodes it as JSON. If the state cannot be
// decoded into T, the error matches hawser.ErrInvalid, and the handle's position still moves. To
// also get the version, messages or open effects, call [Agent.Restore] and then
// [Checkpoint.DecodeJSON].
//
// RestoreJSON applies no migrations. To read an agent of package agent, use its Service.Load or Config.Load.
func RestoreJSON[T any](ctx context.Context, a *Agent, opts ...RestoreOption) (T, error) {
	var value, none T
	cp, err := a.Restore(ctx, opts...)
	if err != nil {
		return none, err
	}
	defer a.client.codecGate.Enter(ctx, len(cp.State)).Leave()
	if err := cp.DecodeJSON(&value); err != nil {
		return none, err
	}
	return value, nil
}

// DecodeJSON decodes the state as JSON into value, which must be a pointer. It decodes numbers as the
// function [DecodeJSON] does. The error matches hawser.ErrInvalid if decoding fails.
func (c Checkpoint) DecodeJSON(value any) error {
	if err := exact.Unmarshal(c.State, value); err != nil {
		return &hawser.Error{
			Code: hawser.CodeInvalid, Op: "restore", Key: c.Version.Agent.String(),
			Msg: "cannot decode the state as JSON into the given type; use Restore to get the raw bytes", Err: err,
		}
	}
	return nil
}
