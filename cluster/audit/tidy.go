// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/internal/async"
)

// expiryInterval is the interval at which the leader checks for expired entries.
const tidyEvery = time.Minute

// Tidy is the [leader.Job] that removes expired entries, even if no new ones are written.
func Tidy(ctx context.Context, t leader.Term) {
	async.Every(ctx, tidyEvery, func() {
		stale, err := isStale(t)
		if err != nil || !stale {
			return // an error of the engine stops the node by itself
		}
		for more := true; more && ctx.Err() == nil; {
			res, err := t.Submit(ctx, &audit.Record{})
			if err != nil {
				t.Logger.DebugContext(ctx, "old entries of the audit trail were not removed; they are in a minute", "error", err)
				return
			}
			more = res.More
		}
	})
}

func isStale(t leader.Term) (bool, error) {
	v, err := t.View()
	if err != nil {
		return false, err
	}
	log, err := audit.Of(v.Snap)
	if err != nil {
		return false, errors.Join(err, v.Close())
	}
	stale, err := log.Stale(t.Now().UnixNano())
	return stale, errors.Join(err, v.Close())
}
