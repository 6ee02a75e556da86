// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// requestAfter returns an AppendEntries request that the transport sends without raft. It comes from
// the leader of the previous entry's term, and has no entries yet.
func (t *transport) requestAfter(previous entryID, committed uint64) raft.AppendEntriesRequest {
	return raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.id), Addr: t.EncodePeer(t.id, t.LocalAddr())},
		Term:      previous.term, PrevLogEntry: previous.index, PrevLogTerm: previous.term, LeaderCommitIndex: committed,
	}
}

// requestGroup runs the requests that the transport sends without raft. Raft's goroutines start them,
// and may still do so while the transport stops.
//
// The group reuses its goroutines, because a new one must grow its stack for the encoder and for TLS.
// It has as many as there have been concurrent requests, which is about two per peer.
type requestGroup struct {
	workers sync.WaitGroup
	// idle is unbuffered, and passes a request to a worker that waits for one.
	idle chan func()

	mu        sync.Mutex
	isStopped bool // guarded by mu
}

// start calls send on another goroutine. It returns false instead if the group has stopped.
func (g *requestGroup) start(send func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isStopped {
		return false
	}
	select {
	case g.idle <- send:
	default:
		g.workers.Go(func() {
			for ; send != nil; send = <-g.idle {
				send()
			}
		})
	}
	return true
}

// stop waits for the requests in flight. The transport's connections must be closed first.
func (g *requestGroup) stop() {
	g.mu.Lock()
	g.isStopped = true
	g.mu.Unlock()
	close(g.idle)
	g.workers.Wait()
}
