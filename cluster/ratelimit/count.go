// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/internal/async"
)

// Count is the [leader.Job] that makes the state machine count the stored data of namespaces with
// storage limits.
func Count(ctx context.Context, t leader.Term) {
	var done struct{ limits, counts uint64 }
	async.Every(ctx, time.Second, func() {
		v, err := t.View()
		if err != nil {
			return // a storage engine failure halts the node, so it needs no handling here
		}
		now := done
		now.limits, now.counts = v.State.Limits, v.State.Counts
		if now == done || v.State.Importing {
			_ = v.Close()
			return
		}
		limited, err := quota.All(v.Snap)
		if err = errors.Join(err, v.Close()); err != nil {
			return
		}
		for _, l := range limited {
			if l.Namespace == "" || !l.StoresLess() {
				continue
			}
			for more := true; more; {
				res, err := t.Submit(ctx, &quota.Count{Namespace: l.Namespace})
				if err != nil {
					t.Logger.DebugContext(ctx, "failed to count storage usage; retrying soon", "namespace", l.Namespace, "error", err)
					return
				}
				more = res.More
			}
		}
		done = now
	})
}
