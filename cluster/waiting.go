// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
)

const (
	// waitingTTL is the time for which a node counts as waiting to join the cluster after its last
	// call. It exceeds the longest delay between two attempts to join.
	waitingTTL = 9 * time.Second
	// maxWaiting limits how many nodes that wait to join the cluster are tracked.
	maxWaiting = 64
)

// waitingNodes tracks the nodes that have recently asked to bootstrap or join a cluster. It is safe
// for concurrent use.
type waitingNodes struct {
	mu       sync.Mutex
	lastCall map[string]time.Time
}

// record records a call from the node id.
func (w *waitingNodes) record(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lastCall == nil {
		w.lastCall = map[string]time.Time{}
	}
	if _, known := w.lastCall[id]; known || len(w.lastCall) < maxWaiting {
		w.lastCall[id] = time.Now()
	}
}

// list returns the sorted IDs of the nodes that have called within waitingTTL.
func (w *waitingNodes) list() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.lastCall, func(_ string, at time.Time) bool { return time.Since(at) > waitingTTL })
	return slices.Sorted(maps.Keys(w.lastCall))
}

// Promise implements peerpb.PeerServer.
func (p *peerServer) Promise(ctx context.Context, req *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	p.node.waiting.record(peer.CallerID(ctx))
	return p.membershipServer.Promise(ctx, req)
}

// Join implements peerpb.PeerServer.
func (p *peerServer) Join(ctx context.Context, req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	p.node.waiting.record(peer.CallerID(ctx))
	return p.membershipServer.Join(ctx, req)
}
