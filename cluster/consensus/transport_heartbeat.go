// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatWaitShare sets the time that a heartbeat waits for raft, as a fraction of the leader lease.
// With the default timeouts, that time is 50 ms.
const heartbeatWaitShare = 24

// receiveHeartbeat passes a heartbeat to raft, or answers it if raft is waiting for the disk. It runs on
// the goroutine of the heartbeat's connection.
//
// Invariant: a replica stays in contact with the leader of its term while the watchdog covers a store
// operation. The leader would otherwise step down, and every lease would end, because no election
// finishes before the disks of a majority return. Any other hang of raft still ends the contact.
//
// The transport's answer changes nothing in raft and confirms no entry. Reads and renewals do not rely
// on it, because they poll the voters themselves.
func (t *transport) receiveHeartbeat(rpc raft.RPC) {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || t.failStop.Err() != nil {
		t.receive(rpc)
		return
	}
	// The stall may begin after the heartbeat has arrived, so one check is not enough.
	check := time.NewTicker(t.heartbeatWait)
	defer check.Stop()
	for !t.forwardUntil(rpc, check.C) {
		if t.failStop.isWatching() && req.Term == t.receiver.Term() {
			rpc.Respond(&raft.AppendEntriesResponse{
				ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: []byte(t.id), Term: req.Term, Success: true,
			}, nil)
			return
		}
	}
}
