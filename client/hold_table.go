// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// releaseRetryPause is the pause between retries of failed releases.
	releaseRetryPause = time.Second
	// lateAcquireWindow is the time during which an abandoned acquire request may still be
	// executed. Nodes keep forwarding a client's request for 4 s.
	lateAcquireWindow = 5 * time.Second
)

// holdTable lists the claims and locks that share one lease. It contains those that are granted,
// those that are still queued, and those whose release the cluster has not confirmed yet. The table
// has at most one entry for each resource.
type holdTable struct {
	lease *lease
	// claimSem is a lock that is held while ClaimAny runs, or while a late acquire is undone.
	claimSem chan struct{}

	mu         sync.Mutex
	byResource map[hawser.Resource]*hold
	// pending lists the releases that the cluster has not confirmed yet. One goroutine retries them
	// while there are any.
	pending   []pendingRelease
	releasing bool
	// removed holds the fencing tokens of the claims and locks that were removed from the table
	// since the last ClaimAny call began.
	removed map[hawser.Resource]uint64
}

// pendingRelease is a request to release a claim or lock that the client must retry. The field
// until holds a time. The client keeps retrying until the cluster confirms a release at or after
// that time.
type pendingRelease struct {
	*hold

	until time.Time
}

// find returns the table's claim or lock with the given resource and fencing token, or nil.
func (t *holdTable) find(name hawser.Resource, token uint64) *hold {
	t.mu.Lock()
	h := t.byResource[name]
	t.mu.Unlock()
	if h == nil || h.fence() != token {
		return nil
	}
	return h
}

// add waits until the table has no other claim or lock on h's resource, and then adds h.
func (t *holdTable) add(ctx context.Context, h *hold, noWait bool) error {
	for {
		t.mu.Lock()
		other := t.byResource[h.resource]
		if other == nil {
			t.byResource[h.resource] = h
		}
		t.mu.Unlock()
		switch {
		case other == nil:
			return nil
		case noWait && !other.isUndo:
			return &hawser.Error{Code: hawser.CodeBusy, Op: "acquire", Key: h.resource.String(), Msg: "the lease already holds or waits for this resource"}
		}
		select {
		case <-other.gone:
		case <-ctx.Done():
			return waitEnded("acquire", h.resource.String(), context.Cause(ctx))
		}
	}
}

// remove records that the lease no longer holds or waits for h's resource.
func (t *holdTable) remove(h *hold) {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-h.gone:
		return
	default:
		close(h.gone)
	}
	if t.byResource[h.resource] == h {
		delete(t.byResource, h.resource)
	}
	if t.removed != nil {
		t.removed[h.resource] = max(t.removed[h.resource], h.fence())
	}
}

// beginClaimAny prepares the table for a ClaimAny request, and returns the number of claims that
// the table holds under prefix. From then on, the table records in t.removed each claim or lock
// that is removed from it.
func (t *holdTable) beginClaimAny(prefix string) (known int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removed = make(map[hawser.Resource]uint64)
	for name := range t.byResource {
		if name.Kind == hawser.ResourceClaim && isUnderPrefix(name.Name.Name, prefix) {
			known++
		}
	}
	return known
}

// isUnderPrefix reports whether name is under prefix, by the same rule as the nodes use.
func isUnderPrefix(name, prefix string) bool {
	root := strings.TrimSuffix(prefix, "/")
	return prefix == "" || name == prefix || strings.HasPrefix(name, root+"/")
}

// adopt adds a claim that the cluster has granted to the lease to the table, and returns the new
// entry. It returns nil if the claim is already in the table, or was released while the request was
// in flight.
func (t *holdTable) adopt(name hawser.Resource, grant *hawserv1.AcquireResponse) *hold {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.removed[name]
	if h := t.byResource[name]; h != nil {
		token := h.fence()
		if token == 0 { // another call is still waiting for this claim, and will receive the grant itself
			return nil
		}
		known = max(known, token)
	}
	if grant.GetToken() <= known {
		return nil
	}
	h := t.lease.newHold(name)
	h.grant, h.token = grant, grant.GetToken()
	t.byResource[name] = h
	return h
}

// release releases a claim or lock. If that fails, it retries in the background for as long as the
// lease lasts.
func (t *holdTable) release(ctx context.Context, h *hold) error {
	h.lose("the claim or lock was released")
	h.mu.Lock()
	h.ack = false
	h.mu.Unlock()
	if !t.lease.live() { // the claim or lock ends with the lease, so no request is needed
		t.remove(h)
		return nil
	}
	if err := h.sendRelease(ctx); err != nil {
		t.releaseLater(h)
		return err
	}
	t.remove(h)
	return nil
}

// releaseLater queues a claim or lock to be released in the background.
func (t *holdTable) releaseLater(h *hold) {
	g := pendingRelease{hold: h}
	if h.outcomeUnknown {
		g.until = time.Now().Add(lateAcquireWindow)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = append(t.pending, g)
	if !t.releasing {
		t.releasing = true
		t.lease.client.spawn(t.releaseLoop)
	}
}

// undoLateAcquire guards against an unanswered acquire request that is executed after its retry has been
// granted and released. The lease would then hold the resource without the client's knowledge. Once that
// request can no longer be executed, the resource is therefore released, unless the table has it.
func (t *holdTable) undoLateAcquire(name hawser.Resource) {
	t.lease.client.spawn(func() {
		if !async.Sleep(t.lease.ctx, lateAcquireWindow) {
			return
		}
		select { // the release must not free a claim whose grant is on its way to ClaimAny
		case t.claimSem <- struct{}{}:
			defer func() { <-t.claimSem }()
		case <-t.lease.ctx.Done():
			return
		}
		h := t.lease.newHold(name)
		h.isUndo = true
		if err := t.add(t.lease.ctx, h, true); err != nil {
			h.cancel(nil)
			return
		}
		h.abandon()
		select {
		case <-h.gone:
		case <-t.lease.ctx.Done():
		}
	})
}

// releaseLoop processes pending releases until none is left or the lease ends.
func (t *holdTable) releaseLoop() {
	for {
		t.mu.Lock()
		round := t.pending
		t.pending = nil
		t.releasing = len(round) > 0 && t.lease.ctx.Err() == nil
		again := t.releasing
		t.mu.Unlock()
		if !again {
			return
		}
		left := t.releaseOnce(round)
		if len(left) == 0 {
			continue
		}
		t.mu.Lock()
		t.pending = append(t.pending, left...)
		t.mu.Unlock()
		select {
		case <-time.After(releaseRetryPause):
		case <-t.lease.ctx.Done():
		}
	}
}

// releaseOnce makes one attempt to release each of the given claims and locks. It returns the
// releases that need another attempt.
func (t *holdTable) releaseOnce(round []pendingRelease) (left []pendingRelease) {
	for _, g := range round {
		ctx, cancel := context.WithTimeout(t.lease.ctx, endTimeout)
		err := g.sendRelease(ctx)
		cancel()
		if err != nil || time.Now().Before(g.until) {
			left = append(left, g)
			continue
		}
		t.remove(g.hold)
	}
	return left
}

// fence returns the fencing token, or 0 before the grant.
func (h *hold) fence() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.token
}

// sendRelease asks the cluster to release the claim or lock, or to remove the lease from its wait
// queue.
func (h *hold) sendRelease(ctx context.Context) error {
	req := &hawserv1.ReleaseRequest{
		Resource: wire.ResourceToProto(h.resource), Lease: h.lease.id[:], Token: h.fence(), Generation: h.lease.generation,
	}
	_, err := hawserv1.NewCoordinationClient(h.lease.client.change("release", h.resource.String())).Release(ctx, req)
	return err
}
