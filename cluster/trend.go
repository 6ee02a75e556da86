// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"path/filepath"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/monitor"
)

// openTrend returns the recorder of the node's last day.
func (n *Node) openTrend() *monitor.Recorder {
	return monitor.Open(monitor.Config{FS: n.dir.FS(), Path: filepath.Join(n.dir.Path(), "trend"), Disk: n.diskUse, Logger: n.part("trend")})
}

// recordTrend runs the recorder until ctx ends. A node that has stopped itself leaves its disk alone.
func (n *Node) recordTrend(ctx context.Context) {
	n.trend.Run(ctx)
	if n.Err() == nil {
		n.trend.Flush()
	}
}

// diskUse returns the bytes that the state and the log take, and the free bytes. 0 means unknown.
func (n *Node) diskUse() (used, free uint64) {
	if m, err := n.machine.Metrics(); err == nil {
		used = m.DiskBytes
	}
	used += uint64(get(n.replica, (*consensus.Replica).Stats).LogBytes)
	s, _ := n.lastSpace.Load().(space)
	return used, s.free
}
