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
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// returnPause is the pause between retries of failed releases.
	returnPause = time.Second
	// straggling is how long an abandoned acquire request may still be executed. Nodes keep
	// forwarding a client's request for 4 s.
	straggling = 5 * time.Second
)

// holdTable lists the holds of a shared lease that are granted, waiting, or released without the
// cluster's confirmation. A resource has at most one hold at a time.
type holdTable struct {
	lease *lease

	mu sync.Mutex
	of map[hawser.Resource]*hold
	// returns holds the pending releases. One goroutine retries them while there are any.
	returns   []giving
	returning bool
	// removed holds the fencing tokens of the holds that were removed since the last ClaimAny
	// began.
	removed map[hawser.Resource]uint64
}

// giving is a pending release. It is retried until the cluster confirms it at or after the time
// until.
type giving struct {
	*hold

	until time.Time
}

// find returns the hold with the given resource and token, or nil.
func (t *holdTable) find(name hawser.Resource, token uint64) *hold {
	t.mu.Lock()
	h := t.of[name]
	t.mu.Unlock()
	if h == nil || h.fence() != token {
		return nil
	}
	return h
}

// admit waits until the table has no hold for h's resource, and then adds h.
func (t *holdTable) admit(ctx context.Context, h *hold, noWait bool) error {
	for {
		t.mu.Lock()
		other := t.of[h.resource]
		if other == nil {
			t.of[h.resource] = h
		}
		t.mu.Unlock()
		switch {
		case other == nil:
			return nil
		case noWait:
			return &hawser.Error{Code: hawser.CodeBusy, Op: "acquire", Key: h.resource.String(), Msg: "the lease holds it, or waits for it"}
		}
		select {
		case <-other.gone:
		case <-ctx.Done():
			return waitEnded("acquire", h.resource.String(), context.Cause(ctx))
		}
	}
}

// forget records that the lease no longer holds or waits for h's resource.
func (t *holdTable) forget(h *hold) {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-h.gone:
		return
	default:
		close(h.gone)
	}
	if t.of[h.resource] == h {
		delete(t.of, h.resource)
	}
	if t.removed != nil {
		t.removed[h.resource] = max(t.removed[h.resource], h.fence())
	}
}

// begin counts the claims under prefix, and starts recording removed holds.
func (t *holdTable) begin(prefix string) (known int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removed = make(map[hawser.Resource]uint64)
	for name := range t.of {
		if name.Kind == hawser.ResourceClaim && isBelow(name.Name.Name, prefix) {
			known++
		}
	}
	return known
}

// isBelow reports whether name is under prefix, by the same rule as the nodes use.
func isBelow(name, prefix string) bool {
	root := strings.TrimSuffix(prefix, "/")
	return prefix == "" || name == prefix || strings.HasPrefix(name, root+"/")
}

// adopt adds and returns a hold for a claim that the cluster reported for the lease. It returns nil
// if the claim is already in the table, or was released while the request was in flight.
func (t *holdTable) adopt(name hawser.Resource, grant *hawserv1.AcquireResponse) *hold {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.removed[name]
	if h := t.of[name]; h != nil {
		token := h.fence()
		if token == 0 { // a pending acquire will receive the grant
			return nil
		}
		known = max(known, token)
	}
	if grant.GetToken() <= known {
		return nil
	}
	h := t.lease.newHold(name)
	h.grant, h.token = grant, grant.GetToken()
	t.of[name] = h
	return h
}

// release releases a hold. If that fails, it retries in the background for as long as the lease
// lasts.
func (t *holdTable) release(ctx context.Context, h *hold) error {
	h.lose("it was released")
	h.mu.Lock()
	h.ack = false
	h.mu.Unlock()
	if !t.lease.live() { // the hold ends with the lease
		t.forget(h)
		return nil
	}
	if err := h.tell(ctx); err != nil {
		t.giveBack(h)
		return err
	}
	t.forget(h)
	return nil
}

// giveBack queues a hold to be released in the background.
func (t *holdTable) giveBack(h *hold) {
	g := giving{hold: h}
	if h.unsure {
		g.until = time.Now().Add(straggling)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.returns = append(t.returns, g)
	if !t.returning {
		t.returning = true
		t.lease.client.goSome(t.giveAllBack)
	}
}

// giveAllBack processes pending releases until none is left or the lease ends.
func (t *holdTable) giveAllBack() {
	for {
		t.mu.Lock()
		round := t.returns
		t.returns = nil
		t.returning = len(round) > 0 && t.lease.ctx.Err() == nil
		again := t.returning
		t.mu.Unlock()
		if !again {
			return
		}
		left := t.giveRound(round)
		if len(left) == 0 {
			continue
		}
		t.mu.Lock()
		t.returns = append(t.returns, left...)
		t.mu.Unlock()
		select {
		case <-time.After(returnPause):
		case <-t.lease.ctx.Done():
		}
	}
}

// giveRound attempts each release once, and returns those that need another attempt.
func (t *holdTable) giveRound(round []giving) (left []giving) {
	for _, g := range round {
		ctx, cancel := context.WithTimeout(t.lease.ctx, endTimeout)
		err := g.tell(ctx)
		cancel()
		if err != nil || time.Now().Before(g.until) {
			left = append(left, g)
			continue
		}
		t.forget(g.hold)
	}
	return left
}

// fence returns the fencing token, or 0 before the grant.
func (h *hold) fence() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.token
}

// tell asks the cluster to release the hold, or to remove it from the wait queue.
func (h *hold) tell(ctx context.Context) error {
	req := &hawserv1.ReleaseRequest{
		Resource: wire.ResourceToProto(h.resource), Lease: h.lease.id[:], Token: h.fence(), Generation: h.lease.generation,
	}
	_, err := hawserv1.NewCoordinationClient(h.lease.client.change("release", h.resource.String())).Release(ctx, req)
	return err
}
