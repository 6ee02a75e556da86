// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"errors"
	"fmt"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/recovery"
)

// succeeded is told of a node whose cluster has taken the place of this one's. If this node comes
// back after a recovery it stops, before it and others that come back find a majority of the old
// cluster again. While it knows a leader a majority works, and people have to decide.
func (n *Node) succeeded(by peer.Identity) {
	if n.built.Load() && n.replica.Leader() != "" {
		return
	}
	dir := n.dir.Path()
	err := recovery.Superseded(dir, n.id, fmt.Sprintf("node %s says that its cluster has taken the place of this node's", by))
	n.halt(errors.Join(err, consensus.Quarantine(n.dir.FS(), dir, err)))
}
