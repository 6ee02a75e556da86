// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "context"

// A ClaimGate limits how many waits for claims call the cluster at once. One goroutine calls its methods.
type ClaimGate interface {
	// Begin blocks until the caller may open a lease or ask for the claim. It fails if ctx ends.
	Begin(ctx context.Context) error
	// End reports that those calls have ended. It does nothing unless Begin has succeeded before.
	End()
	// Queued reports that another process holds the claim, so that the wait may be long.
	Queued()
}

type claimGateKey struct{}

// WithClaimGate returns a context in which a wait for a claim uses p.
func WithClaimGate(ctx context.Context, p ClaimGate) context.Context {
	return context.WithValue(ctx, claimGateKey{}, p)
}

// ClaimGateOf returns the gate of ctx. The default one never blocks.
func ClaimGateOf(ctx context.Context) ClaimGate {
	if p, ok := ctx.Value(claimGateKey{}).(ClaimGate); ok {
		return p
	}
	return openGate{}
}

type openGate struct{}

// Begin implements [ClaimGate].
func (openGate) Begin(context.Context) error { return nil }

// End implements [ClaimGate].
func (openGate) End() {}

// Queued implements [ClaimGate].
func (openGate) Queued() {}
