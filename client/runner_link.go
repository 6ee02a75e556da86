// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/cpugate"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/memo"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// runnerLink holds the operations that only package agent may use. That package gets it from [link.Of].
type runnerLink struct{ shared *shared }

// runnerCarrier is an alias, so that the field that embeds it is unexported.
type runnerCarrier = link.Carrier[runnerLink]

// Pin keeps the agent's newest state in the cache until unpin is called. Only an explicit
// [Config.MaxCachedBytes] can evict the state.
func (l runnerLink) Pin(agent hawser.AgentID) (unpin func()) {
	l.shared.cache.pin(agent)
	return func() { l.shared.cache.unpin(agent) }
}

// ShareState returns an option with which the cache keeps the saved state instead of a copy. The caller
// must never modify that state.
func (runnerLink) ShareState() SaveOption {
	return saveOption(func(o *saveOptions) { o.sharesState = true })
}

// Preload keeps the agent's cached state current, until ctx ends or an error occurs.
func (runnerLink) Preload(ctx context.Context, a *Agent) {
	for _, err := range a.follow(ctx, restoreOption(func(o *readOptions) { o.sharesState = true })) {
		if err != nil {
			return
		}
	}
}

// MayHoldTree reports whether the cache is likely to hold the decoded parts of a state with the given size.
func (l runnerLink) MayHoldTree(size int) bool { return l.shared.cache.mayHoldTree(size) }

// Tree returns the cached parts of the agent's state, or nil.
func (l runnerLink) Tree(agent hawser.AgentID) *memo.Tree { return l.shared.cache.tree(agent) }

// KeepTree replaces the cached parts of the agent's state. tree may be nil.
func (l runnerLink) KeepTree(agent hawser.AgentID, tree *memo.Tree) {
	l.shared.cache.putTree(agent, tree)
}

// CodecGate returns the gate for encoding and decoding states.
func (l runnerLink) CodecGate() *cpugate.Gate { return l.shared.codecGate }

// RetryReports returns the semaphore for reports of errors that are retried.
func (l runnerLink) RetryReports() chan struct{} { return l.shared.retryReports }

// OnceForBlockedVotes calls warn for the first question of the client that blocks an agent's votes.
func (l runnerLink) OnceForBlockedVotes(warn func()) { l.shared.warnings.blockedVotes.Do(warn) }

// EndedEffects returns the ids of the effects whose outcome a save with opts records; see [EffectDone].
func (runnerLink) EndedEffects(opts []SaveOption) []string {
	var o saveOptions
	for _, opt := range opts {
		opt.applySave(&o)
	}
	return convert(o.effects, (*hawserv1.EffectEnd).GetId)
}

// Now estimates the cluster's time without a request. It returns the zero time before the first response.
func (l runnerLink) Now() time.Time { return l.shared.clock.now() }

// HasTestClock reports whether the cluster's time can jump, so that [runnerLink.Now] may be far behind.
func (l runnerLink) HasTestClock() bool { return l.shared.clock.mayJump() }

// Cluster returns the id of the client's cluster.
func (l runnerLink) Cluster() wire.ClusterID { return l.shared.router.cluster() }
