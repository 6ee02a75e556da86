// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"iter"

	"github.com/hawserdb/hawser"
)

// Follow tracks an agent that another process owns. It yields the newest state, and yields again
// after each save. A slow reader skips intermediate states. If the same Client is also waiting in
// Claim, it gets the agent before waiters of equal priority that are further behind.
//
// Follow yields nothing while the agent does not exist. It stops when ctx ends or an error occurs.
func (a *Agent) Follow(ctx context.Context) iter.Seq2[Checkpoint, error] {
	return func(yield func(Checkpoint, error) bool) {
		if a.err != nil {
			yield(Checkpoint{}, a.err)
			return
		}
		// Use a separate handle, so that the caller's position does not move.
		f := &follower{agent: a.client.Agent(a.id.Name), yield: yield}
		for {
			err := f.follow(ctx)
			switch {
			case f.stopped:
				return
			case errors.Is(err, hawser.ErrCompacted), errors.Is(err, hawser.ErrOverloaded), errors.Is(err, hawser.ErrWrongGeneration):
				continue // the next restore covers the missed events
			}
			yield(Checkpoint{}, err)
			return
		}
	}
}

type follower struct {
	agent   *Agent
	last    uint64
	yield   func(Checkpoint, error) bool
	stopped bool
}

func (f *follower) follow(ctx context.Context) error {
	begun := false
	for batch, err := range f.agent.client.Watch(ctx, Name(f.agent.id.Name), Kinds(hawser.EventVersionSaved)) {
		if err != nil {
			return err
		}
		if begun && len(batch.Events) == 0 {
			continue
		}
		if !begun {
			begun, f.last = true, 0 // after a full restore numbers may be lower
		}
		if n := len(batch.Events); n > 0 && batch.Events[n-1].Number <= f.last {
			continue
		}
		if err := f.restore(ctx); err != nil || f.stopped {
			return err
		}
	}
	return ctx.Err()
}

func (f *follower) restore(ctx context.Context) error {
	cp, err := f.agent.Restore(ctx, WithoutMessages())
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	if cp.Version.Number != f.last {
		f.last = cp.Version.Number
		f.stopped = !f.yield(cp, nil)
	}
	return nil
}
