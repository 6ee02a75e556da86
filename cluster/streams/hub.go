// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package streams serves the readers of output streams on one node.
//
// A [Reader] is a position and a callback. It has no queue and no goroutine. The [Hub] calls the
// callback when an applied command concerns the reader's agent, and the reader's owner then reads
// from the state machine at its own pace. A slow reader therefore delays no other caller. If the
// only change since the previous read is one small append, the reader gets that append's events
// from the Hub instead, which costs much less.
//
// A Hub is safe for concurrent use. Only one goroutine at a time may use a Reader.
package streams

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/internal/async"
)

// maxLeaderless is the time without a leader after which a node ends its readers. An election takes
// less, and a partitioned node has no events to deliver.
const maxLeaderless = 3 * time.Second

// maxHandedOver is the max size of an append that the Hub hands to readers. It limits the memory
// that a stalled reader retains.
const maxHandedOver = 8 << 10

var (
	errStopping   error = &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: "this node is stopping; resume on another node"}
	errLeaderless error = &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Reason: hawser.ReasonNoLeader, Msg: "this node has no leader; resume on another node"}
)

// Hub wakes a node's readers of output streams when their streams may have changed. Create one with
// [NewHub].
type Hub struct {
	view func() (*fsm.View, error)
	// outages counts the checks at which the node had no leader for longer than maxLeaderless.
	outages  atomic.Uint64
	isClosed atomic.Bool
	// open counts the readers, and delivered counts the events that they have read.
	open, delivered atomic.Int64

	mu      sync.Mutex
	readers map[hawser.AgentID]map[*Reader]struct{} // guarded by mu
}

// NewHub returns a Hub that reads from the views that view returns.
func NewHub(view func() (*fsm.View, error)) *Hub {
	return &Hub{view: view, readers: map[hawser.AgentID]map[*Reader]struct{}{}}
}

// Stats returns the number of open readers, and the number of events read since the node started.
func (h *Hub) Stats() (readers, delivered int64) { return h.open.Load(), h.delivered.Load() }

// OnApplied wakes the readers whose streams the applied entries may have changed.
func (h *Hub) OnApplied(applied []fsm.Applied) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.readers) == 0 {
		return
	}
	for i := range applied {
		for j, command := range applied[i].Commands {
			switch c := command.(type) {
			case *stream.Append:
				h.appendedLocked(c, &applied[i].Results[j])
			case *history.Delete: // the purge of an agent without a version has no event
				h.wakeLocked(c.Agent)
			case *history.ImportEnd: // a restore has no events either
				h.wakeAllLocked()
			}
			for k := range applied[i].Results[j].Events { // a save or a claim may end an agent's current turn or its output stream
				h.wakeLocked(applied[i].Results[j].Events[k].Name)
			}
		}
	}
}

// FirstChunks returns the newest of the applied entries that appends the first chunk of an agent's
// answer to its output stream, or nil if there is none. The readers at followers should get such a
// chunk without delay.
func FirstChunks(applied []fsm.Applied) (newest *fsm.Applied) {
	for i := range applied {
		for j, command := range applied[i].Commands {
			if _, isAppend := command.(*stream.Append); isAppend && applied[i].Results[j].Begun {
				newest = &applied[i]
			}
		}
	}
	return newest
}

func (h *Hub) wakeLocked(id hawser.AgentID) {
	for r := range h.readers[id] {
		r.change = change{isPending: true}
		r.wake()
	}
}

// appendedLocked wakes the readers of the stream to which c has appended. It hands a small append
// to each reader that has no other change pending.
func (h *Hub) appendedLocked(c *stream.Append, result *fsm.Result) {
	for r := range h.readers[c.Agent] {
		next := change{isPending: true}
		if !r.change.isPending && !c.Close && len(result.Output) <= maxHandedOver {
			next.output, next.last = result.Output, result.Number
		}
		r.change = next
		r.wake()
	}
}

// WakeAll wakes every reader. Call it after the state was replaced.
func (h *Hub) WakeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wakeAllLocked()
}

func (h *Hub) wakeAllLocked() {
	for id := range h.readers {
		h.wakeLocked(id)
	}
}

// WatchLeader ends the open readers whenever the node has had no leader for a few seconds. It
// returns when ctx ends.
func (h *Hub) WatchLeader(ctx context.Context, hasLeader func() bool) {
	seen := time.Now()
	async.Every(ctx, time.Second, func() {
		if hasLeader() {
			seen = time.Now()
		} else if time.Since(seen) > maxLeaderless {
			h.outages.Add(1)
			h.WakeAll()
		}
	})
}

// Close ends all readers with hawser.ErrUnavailable. It may be called more than once.
func (h *Hub) Close() {
	h.isClosed.Store(true)
	h.WakeAll()
}
