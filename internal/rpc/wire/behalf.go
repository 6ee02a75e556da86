// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// These gRPC metadata keys identify the original caller of a forwarded call. The behalf keys are
// trusted only from a node or from code in its process.
const (
	authorizationKey = "authorization"
	behalfNameKey    = "hawser-behalf-name"
	behalfFromKey    = "hawser-behalf-from"
)

// Behalf identifies the original caller of a forwarded call.
type Behalf struct {
	// Name is the identity from a verified certificate, and Address is the caller's address. Either
	// may be empty.
	Name, Address string
	// Authorization holds the caller's authorization headers, which the receiving node verifies
	// itself.
	Authorization []string
}

// OnBehalf returns a context whose outgoing calls are made on behalf of b.
func OnBehalf(ctx context.Context, b Behalf) context.Context {
	pairs := []string{behalfNameKey, b.Name, behalfFromKey, b.Address}
	for _, header := range b.Authorization {
		pairs = append(pairs, authorizationKey, header)
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

// BehalfOf returns the original caller of an incoming call, and reports whether the call names one.
func BehalfOf(ctx context.Context) (b Behalf, ok bool) {
	names, addresses := metadata.ValueFromIncomingContext(ctx, behalfNameKey), metadata.ValueFromIncomingContext(ctx, behalfFromKey)
	if len(names) != 1 || len(addresses) != 1 {
		return Behalf{Authorization: Authorization(ctx)}, false
	}
	return Behalf{Name: names[0], Address: addresses[0], Authorization: Authorization(ctx)}, true
}

// Authorization returns the authorization headers of an incoming call.
func Authorization(ctx context.Context) []string {
	return metadata.ValueFromIncomingContext(ctx, authorizationKey)
}
