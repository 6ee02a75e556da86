// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// ClaimUse holds the fields of a save that replace separate calls to claim or release the agent. The
// HTTP gateway passes them to package client in the context. They are not public options, because a Go
// program's leases are managed by package client.
type ClaimUse struct {
	EndLease  []byte
	IfUnowned bool
}

type claimUseKey struct{}

// WithClaimUse returns a context whose saves have the fields in u.
func WithClaimUse(ctx context.Context, u ClaimUse) context.Context {
	if u.EndLease == nil && !u.IfUnowned {
		return ctx
	}
	return context.WithValue(ctx, claimUseKey{}, u)
}

// SetClaimUse copies the fields that were passed to [WithClaimUse] into r.
func SetClaimUse(ctx context.Context, r *hawserv1.SaveRequest) {
	u, _ := ctx.Value(claimUseKey{}).(ClaimUse)
	r.EndLease, r.IfUnowned = u.EndLease, u.IfUnowned
}
