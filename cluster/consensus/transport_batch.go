// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"github.com/hashicorp/raft"
)

const (
	// raftBatchEntries is the max number of entries that raft puts into a request. Raft ignores their
	// size, and its queue of unapplied entries grows with this number, so it suits the largest entries.
	raftBatchEntries = 16
	// extendBatch stops when a request has reached maxBatchEntries or maxBatchBytes.
	maxBatchEntries = 256
	maxBatchBytes   = 1 << 20
)

// extendBatch adds committed entries to a full request. A member receives one request per round trip,
// which includes its fsync. With raft's batches alone, it would never catch up while the other members
// commit raftBatchEntries in that time.
//
// Raft reads the request's commit index before its entries, and committed entries never change. So the
// added entries continue raft's entries, even if this replica has lost the leadership since.
func (t *transport) extendBatch(target raft.ServerAddress, args *raft.AppendEntriesRequest) {
	if len(args.Entries) < raftBatchEntries {
		return
	}
	link := t.streams.links.get(string(target))
	size := 0
	for _, e := range args.Entries {
		size += int(entryBytes(e))
	}
	last := min(args.LeaderCommitIndex, args.PrevLogEntry+maxBatchEntries)
	for index := args.PrevLogEntry + uint64(len(args.Entries)) + 1; index <= last; index++ {
		if size >= maxBatchBytes || link.transferTime(size) >= t.batchTime {
			return
		}
		next := t.receiver.Entry(index)
		if next == nil || next.Term > args.Term {
			return
		}
		args.Entries = append(args.Entries, next)
		size += int(entryBytes(next))
	}
}
