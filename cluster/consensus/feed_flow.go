// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// A feed's request is full at maxBatchEntries or maxBatchBytes.
	maxBatchEntries = 256
	maxBatchBytes   = 2 << 20
	// A feed pauses while maxFeedRequests or maxFeedBytes are unanswered.
	maxFeedRequests = 64
	maxFeedBytes    = 8 << 20
	// syncSampleBytes is the size from which a request's transfer may take longer than its sync.
	syncSampleBytes = 64 << 10
	// syncSmoothing is the window of the moving average of syncs, in requests.
	syncSmoothing = 8
)

// feedFlow limits the unanswered requests of a feed. It affects only the pacing, and is guarded by
// feed.mu.
//
// Their bytes are limited to a window, because heartbeats and read polls share the link. Their number is
// limited to the syncs that fit into a round trip, because a member syncs once per request. Further
// entries then collect in one request, instead of queueing for a sync each.
type feedFlow struct {
	link      *linkRate
	batchTime time.Duration
	window    flowcontrol.Window
	// syncTime estimates the time that the member needs for a request with entries.
	syncTime time.Duration

	// requests are unanswered, oldest first. bytes is their size, and syncs counts those with entries.
	requests     []feedRequest
	bytes, syncs int
	// lastResponse is the time of the newest response.
	lastResponse time.Time
}

type feedRequest struct {
	sentAt time.Time
	// bytes is the size of the entries, and ahead that of the requests that were already in flight.
	bytes, ahead int
}

func newFeedFlow(link *linkRate, batchTime time.Duration) feedFlow {
	size := min(max(link.bytesIn(batchTime), smallRPCBytes), maxBatchBytes)
	return feedFlow{
		link:      link,
		batchTime: batchTime,
		window:    flowcontrol.Window{Size: size, Min: smallRPCBytes, Max: maxFeedBytes},
	}
}

// freeBytes returns the unused part of the window. The last entry of a request may exceed it.
func (w *feedFlow) freeBytes() int { return w.window.Size - w.bytes }

// admits reports whether next may leave now. It always may if no request is in flight.
func (w *feedFlow) admits(next *feedBatch) bool {
	if len(w.requests) >= maxFeedRequests || w.freeBytes() <= 0 {
		return false
	}
	if w.syncs == 0 || len(next.entries) == 0 || next.isFull() {
		return true
	}
	return time.Duration(w.syncs)*w.syncTime < w.link.roundTrip()
}

// add records a new request.
func (w *feedFlow) add(bytes int, now time.Time) {
	w.requests = append(w.requests, feedRequest{sentAt: now, bytes: bytes, ahead: w.bytes})
	w.bytes += bytes
	if bytes > 0 {
		w.syncs++
	}
}

// confirm records the response to the oldest request.
func (w *feedFlow) confirm(now time.Time) {
	r := w.requests[0]
	w.requests = w.requests[1:]
	took := now.Sub(r.sentAt)
	together := r.ahead + r.bytes
	w.link.observe(together, took, false)
	roundTrip := w.link.roundTrip()
	// The member began with the request when it arrived, or after the previous request.
	busy := min(took-roundTrip, now.Sub(w.lastResponse))
	w.lastResponse = now
	if r.bytes == 0 {
		return
	}
	w.bytes -= r.bytes
	w.syncs--
	if r.bytes < syncSampleBytes || busy < w.syncTime {
		w.syncTime += (busy - w.syncTime) / syncSmoothing
	}
	if together >= smallRPCBytes {
		w.window.Observe(together, took, w.goal(roundTrip))
	}
}

// goal returns the time in which the member should confirm a full window. A pipeline never lets the link's
// queue drain, so it gets half of batchTime for queueing, and the other half only for a slow disk.
func (w *feedFlow) goal(roundTrip time.Duration) time.Duration {
	if roundTrip < flowcontrol.MinDistance {
		return w.batchTime
	}
	return roundTrip + w.batchTime/2 + min(w.syncTime, w.batchTime/2)
}

// expire reports whether the oldest request is overdue, and then lowers the link's rate. The request has
// timeout and its own transfer time, from the previous response on.
func (w *feedFlow) expire(timeout time.Duration, now time.Time) bool {
	if len(w.requests) == 0 {
		return false
	}
	r := w.requests[0]
	waited := min(now.Sub(r.sentAt), now.Sub(w.lastResponse))
	if waited < timeout+w.link.transferTime(r.bytes) {
		return false
	}
	w.link.observe(r.bytes, waited, true)
	return true
}
