// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import "sync"

// warnings records the warnings that a client logs only once.
type warnings struct {
	smallCache, blockedVotes sync.Once
}

// warnOfSmallCache logs that an explicit limit has cost a running agent the base of its delta, once per client.
func (a *Agent) warnOfSmallCache() {
	cfg := &a.client.cfg
	a.client.warnings.smallCache.Do(func() {
		cfg.Logger.Warn("running agents save whole states instead of deltas, because the cache cannot hold them; raise Config.MaxCachedBytes, or leave it unset",
			"agent", a.id.String(), "max_cached_bytes", cfg.MaxCachedBytes)
	})
}
