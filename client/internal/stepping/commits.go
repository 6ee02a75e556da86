// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stepping

import (
	"context"

	"github.com/hawserdb/hawser"
)

type commitsKey struct{ agent hawser.AgentID }

// WithCommitsApplied returns the context for a participant that applies every commit to the agent's
// state in memory before the next save.
func WithCommitsApplied(ctx context.Context, agent hawser.AgentID) context.Context {
	return context.WithValue(ctx, commitsKey{agent}, true)
}

// AppliesCommits reports whether ctx comes from [WithCommitsApplied] for the agent.
func AppliesCommits(ctx context.Context, agent hawser.AgentID) bool {
	return ctx.Value(commitsKey{agent}) != nil
}
