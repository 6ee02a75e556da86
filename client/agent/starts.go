// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"sync"

	"github.com/hawserdb/hawser/client"
)

// maxStarting limits the agents of one client or pool that start at once. Without a limit, thousands of
// starts delay the renewals of running agents, which then lose their claims and must start too.
const maxStarting = 64

// startLimits holds the limits that the calls of [Run] on one client share. A waiting instance uses none of
// them. The restores have their own semaphore, so that they do not queue behind requests for claims.
type startLimits struct {
	// claiming is the semaphore for opening a lease and asking for a claim.
	claiming chan struct{}
	// restoring is the semaphore for the reads between a grant and the first step.
	restoring chan struct{}
	lookups   lookupBudget
	// users counts the calls of Run. It is guarded by allStartLimits.mu.
	users int
}

// allStartLimits holds the limits of each client on which [Run] is running.
var allStartLimits struct {
	mu       sync.Mutex
	byClient map[*client.Client]*startLimits
}

// startLimitsOf returns the limits of c. The caller calls leave when it no longer uses them.
func startLimitsOf(c *client.Client) (limits *startLimits, leave func()) {
	all := &allStartLimits
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byClient == nil {
		all.byClient = map[*client.Client]*startLimits{}
	}
	if limits = all.byClient[c]; limits == nil {
		limits = &startLimits{claiming: make(chan struct{}, maxStarting), restoring: make(chan struct{}, maxStarting)}
		all.byClient[c] = limits
	}
	limits.users++
	return limits, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if limits.users--; limits.users == 0 {
			delete(all.byClient, c)
		}
	}
}

// permit is one agent's use of a semaphore. The zero value never blocks. A permit is not safe for
// concurrent use.
type permit struct {
	semaphore chan struct{}
	isHeld    bool
}

// Begin waits for a place in the semaphore, unless the permit has one. It fails if ctx ends.
func (p *permit) Begin(ctx context.Context) error {
	if p.semaphore == nil || p.isHeld {
		return nil
	}
	select {
	case p.semaphore <- struct{}{}:
		p.isHeld = true
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// End frees the permit's place, if it has one.
func (p *permit) End() {
	if p.isHeld {
		<-p.semaphore
		p.isHeld = false
	}
}

// claimGate is the flowcontrol.ClaimGate of one wait for a claim.
type claimGate struct {
	*permit

	onQueued func()
}

// Queued implements flowcontrol.ClaimGate.
func (p claimGate) Queued() { p.onQueued() }
