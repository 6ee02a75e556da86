// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package unowned changes the state of an agent that no process runs.
package unowned

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Save saves the next version of the agent.
type Save func(context.Context, []byte, ...client.SaveOption) (hawser.Version, error)

// Edit calls edit with the agent's newest version, without its messages. If the agent is fenced, Edit
// holds its claim during the call, and returns hawser.ErrBusy if the agent has an owner.
func Edit(ctx context.Context, a *client.Agent, edit func(head client.Checkpoint, save Save) error) error {
	info, err := a.Show(ctx)
	if err != nil {
		return err
	}
	restore, save := a.Restore, a.Save
	if info.Fenced {
		own, err := a.Claim(ctx, client.NoWait())
		if err != nil {
			return err
		}
		defer func() { _ = own.Release(context.WithoutCancel(ctx)) }() // if the release fails, the claim expires with its lease
		restore, save = own.Restore, own.Save
	}
	head, err := restore(ctx, client.WithoutMessages())
	if err != nil {
		return err
	}
	return edit(head, save)
}
