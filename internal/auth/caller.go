// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import "context"

// Proof is the method by which a caller authenticated.
type Proof uint8

// The authentication methods.
const (
	// Nothing means that the caller is unauthenticated.
	Nothing Proof = iota
	// Token means that the caller presented a token that the cluster knows.
	Token
	// Certificate means that the caller presented a client certificate signed by a CA that the node
	// trusts.
	Certificate
)

// String returns the name used in output and in the audit log.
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

// Caller identifies the sender of a request.
type Caller struct {
	// Identity is the name that rules refer to. It is empty for an unauthenticated caller.
	Identity string
	Proof    Proof
	// Address is the caller's address, without a port, as seen by the first node.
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
