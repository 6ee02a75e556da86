// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
)

// Load returns the state that the next step of the named agent would get from [Serve]. It is like
// [Config.Load] with s.Config.
func (s Service[S]) Load(ctx context.Context, c *client.Client, name string) (*S, error) {
	return s.Config.load(ctx, c, name, true)
}

// Load returns the state that the next step of the named agent would get from [Run] or [RunPool]. It ignores
// Config.Name. It needs no claim, and writes nothing.
//
// Load applies Codec, Migrations and Check to the newest version. An agent that has saved no step has the state
// from New. If the newest version is damaged or fails Check, Load returns the state to which a runner would roll
// the agent back.
//
// The error matches hawser.ErrNotFound if the agent does not exist, and hawser.ErrCorrupt if no version is
// valid. It is a *SchemaError if the state needs another build.
func (c Config[S]) Load(ctx context.Context, from *client.Client, name string) (*S, error) {
	return c.load(ctx, from, name, false)
}

func (c Config[S]) load(ctx context.Context, from *client.Client, name string, isServed bool) (*S, error) {
	c.Name = name
	if err := c.withStateDefaults("load"); err != nil {
		return nil, err
	}
	var found decoded[S]
	read := func(cp client.Checkpoint) (err error) {
		defer link.Of(from).CodecGate().Enter(ctx, len(cp.State)).Leave()
		found, err = decode(&c, nil, cp.Version.Number, cp.Version.Schema, cp.State)
		return err
	}
	a := from.Agent(name)
	head, err := a.Restore(ctx, client.WithoutMessages())
	if err == nil && c.startsAnew(head.Version, isServed) {
		return c.New(), nil
	}
	if err == nil {
		err = read(head)
	}
	if isDamaged(err) {
		_, _, err = c.findValid(ctx, a, err, read, func(uint64, error) {})
	}
	if err != nil {
		return nil, err
	}
	return found.state, nil
}
