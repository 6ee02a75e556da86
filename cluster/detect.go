// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/failover"
	"github.com/hawserdb/hawser/cluster/peer"
)

// newDetector starts to watch the leader.
func (n *Node) newDetector() *failover.Detector {
	client := failover.RPCClient{Port: n.port}
	return failover.New(failover.Config{
		Self:      n.id,
		Standing:  func() consensus.Standing { return get(n.replica, (*consensus.Replica).Standing) },
		LastEntry: n.replica.lastEntry, Voters: n.replica.voters, Campaign: n.replica.campaign,
		Fetching: func() bool { return n.catchUp.Progress().Source != "" },
		Liveness: n.liveness, Answered: n.answered, Refused: peer.Refused, Logger: n.part("detect"),
		Dial: client.Dial, Ping: client.Ping, Ask: client.Suspicion,
	})
}
