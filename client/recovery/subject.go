// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"

	"github.com/hawserdb/hawser/client/agent"
)

// Subject runs an agent and performs a supervisor's actions. Only one goroutine calls its methods.
type Subject interface {
	// Observe returns the current evidence.
	Observe(ctx context.Context) (Evidence, error)
	// Changed returns a channel that signals when the result of Observe may have changed. It may
	// return nil.
	Changed() <-chan struct{}
	// Act starts an action. The supervisor calls Observe to learn whether it helped.
	Act(ctx context.Context, action Action, d agent.Decision) error
}

// Finisher is a [Subject] that would restart a finished agent unless Finish is called.
type Finisher interface {
	Finish(ctx context.Context) error
}

// Follower is a [Subject] that watches its processes in the background.
type Follower interface {
	// Follow starts watching, until ctx ends or stop is called. stop waits for the watch to end.
	Follow(ctx context.Context) (stop func())
}
