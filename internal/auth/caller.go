// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import "context"

// Proof says how a caller proved its identity.
type Proof uint8

// The proofs.
const (
	// Nothing is the proof of a caller without an identity.
	Nothing Proof = iota
	// Token is a token that the cluster knows.
	Token
	// Certificate is a client certificate of a CA that the node trusts.
	Certificate
)

// String returns the word for people and for the audit trail.
func (p Proof) String() string {
	switch p {
	case Token:
		return "token"
	case Certificate:
		return "certificate"
	case Nothing:
	}
	return "none"
}

// Caller is who makes a request.
type Caller struct {
	// Identity is the name that rules use; empty without a proof.
	Identity string
	Proof    Proof
	// Address is the address from which the first node was called. It names no port.
	Address string
}

type callerKey struct{}

// With returns a context that carries the caller.
func With(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// From returns the caller of a request, the zero Caller if the context has none.
func From(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
