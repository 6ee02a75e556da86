// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// TrimTxnLogs is the [leader.Job] that keeps the transaction logs within their times and sizes.
func TrimTxnLogs(ctx context.Context, t leader.Term) {
	t.Every(ctx, tickInterval, func(bool) {
		for ctx.Err() == nil && trimTxnLogs(ctx, t) {
		}
	})
}

// trimTxnLogs proposes one command for each log that exceeds a limit, and reports whether work remains.
func trimTxnLogs(ctx context.Context, t leader.Term) (more bool) {
	v, err := t.View()
	if err != nil {
		return false // an engine error stops the node anyway
	}
	due, err := txnlog.Due(v.Tx(), t.Now().UnixNano())
	if errors.Join(err, v.Close()) != nil {
		return false
	}
	for _, namespace := range due {
		res, err := t.Submit(ctx, &txnlog.Trim{Namespace: namespace})
		if err != nil {
			if ctx.Err() == nil && hawser.CodeOf(err).Retry() == hawser.RetryNever {
				t.Logger.Warn("failed to trim the transaction log", "namespace", namespace, "error", err)
			}
			return false
		}
		more = more || res.More
	}
	return more
}
