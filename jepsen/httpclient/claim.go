// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim is the ownership of an agent. It has its own lease, which it renews until Release.
type Claim struct {
	*Agent

	lease string
	token uint64
	ttl   time.Duration
	// confirmed is called with the send time of each successful renewal.
	confirmed func(lease string, sent time.Time)

	stop context.CancelFunc
	done chan struct{} // closed when renewals stop

	mu    sync.Mutex
	until time.Time // ownership is certain until then; guarded by mu
}

// Claim waits until it can claim the named agent, and returns the claim.
func (c *Client) Claim(ctx context.Context, name string, ttl time.Duration, confirmed func(lease string, sent time.Time)) (*Claim, error) {
	own := &Claim{Agent: c.Agent(name), lease: newKey(), ttl: ttl, confirmed: confirmed, done: make(chan struct{})}
	query := url.Values{"ttl_ms": {strconv.FormatInt(ttl.Milliseconds(), 10)}, "instance": {c.instance}}
	sent := time.Now()
	if _, err := c.do(ctx, request{method: http.MethodPut, path: "leases/" + own.lease, query: query}); err != nil {
		return nil, err
	}
	own.renewed(sent)
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	own.stop = stop
	go own.keepAlive(renewing)
	if err := own.await(ctx); err != nil {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptTimeout)
		defer cancel()
		_ = own.Release(ending) // on failure, the lease expires with its TTL
		return nil, err
	}
	return own, nil
}

// longPoll is the max time for which a node holds a claim request.
const longPoll = 2 * time.Second

func (c *Claim) await(ctx context.Context) error {
	r := request{
		method: http.MethodPost, path: "claims/" + c.name, wait: longPoll,
		query: url.Values{"lease": {c.lease}, "wait_ms": {strconv.FormatInt(longPoll.Milliseconds(), 10)}},
	}
	for {
		var is struct {
			Granted bool
			Fence   string
		}
		got, err := c.client.call(ctx, r, &is)
		if err != nil {
			return err
		}
		if is.Granted {
			c.learn(got)
			c.fence = is.Fence
			c.token, err = strconv.ParseUint(is.Fence, 10, 64)
			if err == nil && !c.Sure() { // the response took longer than the lease's TTL
				err = &hawser.Error{Code: hawser.CodeOwnershipLost, Op: "claim", Key: c.name}
			}
			return err
		}
	}
}

// keepAlive renews the lease until ctx ends or it is lost.
func (c *Claim) keepAlive(ctx context.Context) {
	defer close(c.done)
	ticker := time.NewTicker(c.ttl / 6)
	defer ticker.Stop()
	for c.Sure() {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if !c.renew(ctx) {
			return
		}
	}
}

// renew renews the lease once, and reports whether the claim may still be held.
func (c *Claim) renew(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.ttl/3)
	defer cancel()
	var answer struct {
		Lost []struct{ Lease, Reason string }
	}
	sent := time.Now()
	_, err := c.client.call(ctx, request{method: http.MethodPost, path: "renew", body: fmt.Appendf(nil, `{"leases":[%q]}`, c.lease)}, &answer)
	switch {
	case err != nil: // the next renewal may succeed
	case len(answer.Lost) > 0:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.until = time.Time{}
		return false
	default:
		c.renewed(sent)
	}
	return true
}

func (c *Claim) renewed(sent time.Time) {
	c.confirmed(c.lease, sent)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.until = sent.Add(c.ttl * 9 / 10)
}

// Sure reports whether the caller can rely on owning the agent.
func (c *Claim) Sure() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.until)
}

// Fence returns the proof of ownership.
func (c *Claim) Fence() hawser.Fence { return hawser.Fence{Resource: c.name, Token: c.token} }

// Done returns a channel that is closed when renewals stop.
func (c *Claim) Done() <-chan struct{} { return c.done }

// Do calls f if the caller certainly owns the agent.
func (c *Claim) Do(ctx context.Context, f func(context.Context) error) error {
	if !c.Sure() {
		return &hawser.Error{Code: hawser.CodeOwnershipLost, Op: "do", Key: c.name}
	}
	return f(ctx)
}

// Release stops renewing and revokes the lease, which releases the agent.
func (c *Claim) Release(ctx context.Context) error {
	c.stop()
	<-c.done
	_, err := c.client.do(ctx, request{method: http.MethodDelete, path: "leases/" + c.lease})
	return err
}

// Waiter is an instance that waits to claim an agent.
type Waiter struct{ Lease, Instance string }

// Waiters returns the instances that wait for the agent, in queue order.
func (a *Agent) Waiters(ctx context.Context) ([]Waiter, error) {
	var is struct{ Waiters []Waiter }
	_, err := a.client.call(ctx, request{method: http.MethodGet, path: "claims/" + a.name}, &is)
	return is.Waiters, err
}

// HandOver gives the agent to another instance that waits for it.
func (a *Agent) HandOver(ctx context.Context, to, reason string) error {
	return a.manage(ctx, "handover/", map[string]string{"to": to, "reason": reason})
}

// Unclaim ends the current claim, and allows any client to write until the next claim.
func (a *Agent) Unclaim(ctx context.Context, reason string) error {
	return a.manage(ctx, "open/", map[string]string{"reason": reason})
}

func (a *Agent) manage(ctx context.Context, path string, body map[string]string) error {
	text, err := json.Marshal(body)
	if err == nil {
		_, err = a.client.do(ctx, request{method: http.MethodPost, path: path + a.name, body: text, once: true})
	}
	return err
}
