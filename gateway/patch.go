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
	case errors.Is(err, hawser.ErrKeyframeNeeded):
		return nil, needsWhole(a, fmt.Sprintf("the delta does not apply to version %d", base))
	}
	return nil, needsWhole(a, fmt.Sprintf("version %d does not exist", base))
}

func needsWhole(a *client.Agent, why string) error {
	return &hawser.Error{Code: hawser.CodeKeyframeNeeded, Op: "save", Key: a.ID().String(), Msg: why + "; send the whole state"}
}
