// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/audit"
)

// expiryInterval is the interval at which the leader checks for expired audit log entries.
const expiryInterval = time.Minute

// ExpireEntries is the [leader.Job] that removes expired audit log entries, even if no new entries
// are written.
func ExpireEntries(ctx context.Context, t leader.Term) {
	t.Every(ctx, expiryInterval, func(bool) {
		stale, err := isStale(t)
		if err != nil || !stale {
			return // a storage engine failure halts the node, so it needs no handling here
		}
		for more := true; more && ctx.Err() == nil; {
			res, err := t.Submit(ctx, &audit.Record{})
			if err != nil {
				t.Logger.DebugContext(ctx, "failed to remove old audit log entries; retrying in a minute", "error", err)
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
