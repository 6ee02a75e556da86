// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// These are the gRPC metadata keys under which a node, or what runs in its process, says for
// whom it makes a call. Nobody else is believed.
const (
	authorizationKey = "authorization"
	behalfNameKey    = "hawser-behalf-name"
	behalfFromKey    = "hawser-behalf-from"
)

// Behalf is for whom a call is made that somebody hands on.
type Behalf struct {
	// Name is the identity of a certificate that was verified, Address where the caller is; each
	// may be empty.
	Name, Address string
	// Authorization are the caller's own headers of that name, which the node looks at itself.
	Authorization []string
}

// OnBehalf returns a context whose calls are made for somebody.
func OnBehalf(ctx context.Context, b Behalf) context.Context {
	pairs := []string{behalfNameKey, b.Name, behalfFromKey, b.Address}
	for _, header := range b.Authorization {
		pairs = append(pairs, authorizationKey, header)
	}
	return metadata.AppendToOutgoingContext(ctx, pairs...)
}

// BehalfOf returns for whom the call of a server's context is made, false if it does not say so.
func BehalfOf(ctx context.Context) (b Behalf, ok bool) {
	names, addresses := metadata.ValueFromIncomingContext(ctx, behalfNameKey), metadata.ValueFromIncomingContext(ctx, behalfFromKey)
	if len(names) != 1 || len(addresses) != 1 {
		return Behalf{Authorization: Authorization(ctx)}, false
	}
	return Behalf{Name: names[0], Address: addresses[0], Authorization: Authorization(ctx)}, true
}

// Authorization returns the headers in which the caller of a server's context proves who it is.
func Authorization(ctx context.Context) []string {
	return metadata.ValueFromIncomingContext(ctx, authorizationKey)
}
