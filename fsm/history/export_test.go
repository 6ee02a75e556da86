// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"context"

	"github.com/hawserdb/hawser"
)

// RewritesWith is like View.Rewrites, but reads at most the given number of records.
func RewritesWith(v *View, id hawser.AgentID, before uint64, reads int) ([]Rewrite, uint64, error) {
	return v.rewrites(id, before, reads)
}

// ImpactWith is like View.Impact, but with the given limit on reads.
func ImpactWith(ctx context.Context, v *View, ref hawser.VersionRef, reads int) ([]Affected, bool, error) {
	return v.impact(ctx, ref, 0, reads)
}
