// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import "github.com/hawserdb/hawser/cluster/consensus"

// Reach returns n's term and the last entry that its log or its state has.
func Reach(n *Node) (term, last uint64) {
	last, _ = n.reach()
	return get(n.replica, (*consensus.Replica).Standing).Term, last
}
