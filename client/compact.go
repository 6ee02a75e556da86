// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// compactTime is added to the timeout of an attempt, because compacting a large store is slow.
const compactTime = 2 * time.Minute

// Disk reports a node's disk usage in bytes.
type Disk struct {
	// Engine is the size of the state machine's store, and Log is the size of the Raft log.
	Engine, Log int64
	// LogAppended is the size of the log when the node started, plus everything appended since.
	LogAppended int64
}

// Compact makes one of the configured endpoints reclaim the space of removed data immediately, and
// returns that node's disk usage afterward. It is meant for measurements, because nodes compact
// automatically in the background.
func (c *Cluster) Compact(ctx context.Context) (Disk, error) {
	cl := &call{conn: c.client.conn, op: "compact", workTime: compactTime}
	resp, err := hawserv1.NewClusterClient(cl).Compact(ctx, &hawserv1.CompactRequest{})
	return Disk{
		Engine: int64(resp.GetEngineBytes()), Log: int64(resp.GetLogBytes()), LogAppended: int64(resp.GetLogAppendedBytes()),
	}, err
}
