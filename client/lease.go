// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Lease lets one process hold many claims and locks with a single heartbeat; see [Under]. If the
// process dies, all of them are released together. Create one with [Client.OpenLease]. A Lease is
// safe for concurrent use.
//
// Each claim or lock has its own fence and its own Done channel. Releasing, handing over or
// revoking one does not affect the others. If the lease is lost, all of them are lost.
type Lease struct{ lease *lease }

// OpenLease opens a lease that outlives this process by ttl, from 500 ms to one hour; 0 means
// hawser.DefaultTTL. The client renews the lease six times per TTL until it is released.
func (c *Client) OpenLease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	ttl = cmp.Or(ttl, hawser.DefaultTTL)
	l, err := c.openLease(ctx, ttl, nil)
	if err != nil {
		return nil, err
	}
	return &Lease{lease: l}, nil
}

// Under acquires the claim or lock under l, which must be a lease of the same client. The lease's
// TTL applies. A lease can have at most 10,000 holds. Sharing a lease does not share the resource:
// if the lease already holds or waits for it, the second caller waits until the first releases it.
func Under(l *Lease) HoldOption { return func(o *holdOptions) { o.under = l } }

// Done returns a channel that is closed when the lease is lost or released.
func (l *Lease) Done() <-chan struct{} { return l.lease.ctx.Done() }

// Err returns nil until Done is closed. After that, it returns an error that matches
// hawser.ErrOwnershipLost and explains the loss.
func (l *Lease) Err() error {
	if l.lease.ctx.Err() == nil {
		return nil
	}
	return context.Cause(l.lease.ctx)
}

// Release ends the lease and releases all claims and locks under it.
func (l *Lease) Release(ctx context.Context) error { return l.lease.release(ctx) }

// maxHolds is the maximum number of claims and locks under one lease.
const maxHolds = 10_000

// ClaimAny claims up to n free agents under prefix, using this lease. An agent is free if it has a
// version, no owner and no waiter. ClaimAny does not wait, and claims at most 256 agents per call;
// n = 0 claims none. The claims are like those from [Agent.Claim], except that their heads lack
// Labels and DerivedFrom.
//
// The result agents is the number of agents under prefix that have a version, regardless of their
// owner. With 10,000 agents or more, this number and the set of free agents may lag by a few
// seconds.
//
// The prefix consists of whole segments: "crew" matches crew and crew/a, and "crew/" matches only
// crew/a.
//
// A failed call may still have claimed agents. The next call returns those too, so it can return
// more than n claims.
func (l *Lease) ClaimAny(ctx context.Context, prefix string, n int) (claims []*Claim, agents int, err error) {
	if n < 0 {
		return nil, 0, &hawser.Error{Code: hawser.CodeInvalid, Op: "claim any", Key: prefix, Msg: "the number of agents must not be negative"}
	}
	if !l.lease.live() {
		return nil, 0, l.Err()
	}
	select {
	case l.lease.holds.claimSem <- struct{}{}:
		defer func() { <-l.lease.holds.claimSem }()
	case <-ctx.Done():
		return nil, 0, notStarted("claim any", prefix, ctx.Err())
	}
	resp, err := l.askAny(ctx, prefix, l.lease.holds.beginClaimAny(prefix), n)
	if err != nil {
		return nil, 0, err
	}
	for _, m := range resp.GetClaims() {
		id, err := wire.AgentFromProto(m.GetAgent())
		if err != nil {
			return claims, int(resp.GetAgents()), err
		}
		grant := &hawserv1.AcquireResponse{
			Header: resp.GetHeader(), Granted: true, Token: m.GetToken(), Head: m.GetHead(), Seen: m.GetSeen(), BaseEpoch: m.GetBaseEpoch(),
		}
		if h := l.lease.holds.adopt(claimOf(id), grant); h != nil {
			claims = append(claims, l.lease.client.Agent(id.Name).newClaim(h))
		}
	}
	return claims, int(resp.GetAgents()), nil
}

func (l *Lease) askAny(ctx context.Context, prefix string, known, n int) (*hawserv1.ClaimAnyResponse, error) {
	c := l.lease.client
	req := &hawserv1.ClaimAnyRequest{
		Lease: l.lease.id[:], Namespace: c.cfg.Namespace, Prefix: prefix, Known: uint32(min(known, maxHolds)), More: uint32(min(n, maxHolds)),
		Generation: l.lease.generation,
	}
	return hawserv1.NewCoordinationClient(c.change("claim any", prefix)).ClaimAny(ctx, req)
}

// endTimeout is the timeout for ending a lease or session in the background.
const endTimeout = 2 * time.Second

// lease is a lease of this process. The client considers it valid until its deadline, which is the
// send time of the last confirmed renewal plus 90% of the TTL. The lease expires later in the
// cluster, because the cluster counts the full TTL from the arrival of the renewal.
type lease struct {
	client     *Client
	id         hawser.LeaseID
	ttl        time.Duration
	generation uint64
	// ctx is canceled, with a cause, when the lease ends.
	ctx    context.Context //nolint:containedctx // signals the end of the lease
	cancel context.CancelCauseFunc

	mu       sync.Mutex
	deadline time.Duration // measured on the clock of bootNow
	timer    *time.Timer
	// authFailure is the reason for which the cluster rejected the latest renewals, if it did.
	authFailure string
	// active counts the functions that are running under the lease. ack is set if the cluster must
	// be notified of the lease's end when the last function returns.
	active int
	ack    bool
	// awaited is the set of agents that this process is waiting for under the lease.
	awaited map[hawser.AgentID]struct{}
	// holds lists the claims and locks that share this lease. It is nil if the lease belongs to a
	// single claim or lock and ends with it.
	holds *holdTable
	// reporting lists the reporters whose reports are sent with the renewals.
	reporting []*agentReporter
}

// newLease returns a lease that is not renewed until [lease.start] is called.
func (c *Client) newLease(id hawser.LeaseID, ttl time.Duration) *lease {
	l := &lease{client: c, id: id, ttl: ttl}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	return l
}

// openLease opens a lease and starts renewing it. If a resource is given, the lease is dedicated to
// that resource. If the resource is nil, many claims and locks may share the lease.
func (c *Client) openLease(ctx context.Context, ttl time.Duration, of *hawser.Resource) (*lease, error) {
	if ttl < hawser.MinTTL || ttl > hawser.MaxTTL {
		return nil, hawser.Errorf(hawser.CodeInvalid, "open lease", "", "the TTL is %s, but must be between %s and %s", ttl, hawser.MinTTL, hawser.MaxTTL)
	}
	l := c.newLease(hawser.NewLeaseID(), ttl)
	if of == nil {
		l.holds = &holdTable{lease: l, claimSem: make(chan struct{}, 1), byResource: make(map[hawser.Resource]*hold)}
	}
	req := &hawserv1.OpenLeaseRequest{Lease: l.id[:], Ttl: durationpb.New(ttl), Instance: c.cfg.Instance}
	// Count the TTL from the first attempt. The cluster may have executed the first attempt, even
	// if only a later attempt got a response.
	var sent time.Duration
	cl := c.change("open lease", l.id.String())
	if of != nil {
		cl.acquires(*of)
	}
	err := cl.do(ctx, func(ctx context.Context) (*hawserv1.Header, error) {
		if sent == 0 {
			sent = bootNow()
		}
		resp, err := hawserv1.NewCoordinationClient(cl).OpenLease(ctx, req)
		l.generation = resp.GetHeader().GetGeneration()
		return resp.GetHeader(), err
	})
	if err != nil {
		l.cancel(err)
		if errors.Is(err, hawser.ErrOutcomeUnknown) {
			c.background(l.end)
		}
		return nil, err
	}
	if err := l.start(sent); err != nil {
		return nil, err
	}
	return l, nil
}

// start starts renewing a newly opened lease. sent is a time on the bootNow clock at which the
// cluster had not opened the lease yet, and the TTL is counted from that time.
func (l *lease) start(sent time.Duration) error {
	l.mu.Lock()
	l.deadline = sent + l.ttl - l.ttl/10
	confirmed := l.deadline - bootNow()
	l.timer = time.AfterFunc(confirmed, l.expire)
	l.mu.Unlock()
	err := l.client.keepAlive.add(l, confirmed)
	if err != nil {
		l.client.background(l.end)
	}
	return err
}

// confirm extends the deadline after the cluster confirmed a renewal that was sent at the given
// time.
func (l *lease) confirm(sent time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.deadline, l.authFailure = max(l.deadline, sent+l.ttl-l.ttl/10), ""
	}
}

// recordAuthError records the error of a failed renewal, if it is an authentication or authorization error.
func (l *lease) recordAuthError(err error) {
	if !isAuthError(err) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.authFailure = ": " + wire.FromStatus(err).Error()
}

// isAuthError reports whether err is an authentication or authorization error.
func isAuthError(err error) bool {
	err = wire.FromStatus(err)
	return errors.Is(err, hawser.ErrUnauthenticated) || errors.Is(err, hawser.ErrPermissionDenied)
}

// expiryReason returns the reason to report when the lease's deadline passes.
func (l *lease) expiryReason() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return "no renewal was confirmed in time" + l.authFailure
}

// expire is the timer callback. It ends the lease, or resets the timer if the deadline was
// extended.
func (l *lease) expire() {
	l.mu.Lock()
	left := l.deadline - bootNow()
	if left > 0 && l.ctx.Err() == nil {
		l.timer.Reset(left)
	}
	l.mu.Unlock()
	if left <= 0 {
		l.lose(l.expiryReason())
	}
}

// await records that this process is waiting for an agent, until done is called.
func (l *lease) await(id hawser.AgentID) (done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.awaited == nil {
		l.awaited = make(map[hawser.AgentID]struct{})
	}
	l.awaited[id] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.awaited, id)
	}
}

// cachedVersions yields each agent that this process is waiting for, with its cached version. It skips
// agents without a cached version.
func (l *lease) cachedVersions(yield func(id hawser.AgentID, version uint64) bool) {
	l.mu.Lock()
	awaited := slices.Collect(maps.Keys(l.awaited))
	l.mu.Unlock()
	for _, id := range awaited {
		if version := l.client.cache.newest(id); version != 0 && !yield(id, version) {
			return
		}
	}
}

// ended records that the cluster has revoked one of the claims or locks under the lease.
func (l *lease) ended(resource hawser.Resource, token uint64, why string) {
	if l.holds == nil {
		l.lose(why)
		return
	}
	if h := l.holds.find(resource, token); h != nil {
		h.lose(why)
	}
}

// live reports whether the lease is still valid. It checks the clock, because the timer may not
// have fired yet after the process was paused.
func (l *lease) live() bool {
	l.mu.Lock()
	over := bootNow() >= l.deadline
	l.mu.Unlock()
	if over {
		l.lose(l.expiryReason())
	}
	return l.ctx.Err() == nil
}

// lose ends the lease locally, and reports whether the lease is idle, meaning that no function is
// running under it. If functions are running, the client notifies the cluster when the last one
// returns. The cluster keeps an idle lease until it expires or is released.
func (l *lease) lose(why string) (idle bool) {
	l.mu.Lock()
	idle = l.active == 0
	if l.ctx.Err() == nil {
		l.ack = l.active > 0
		l.timer.Stop()
		l.cancel(&hawser.Error{Code: hawser.CodeOwnershipLost, Op: "lease", Key: l.id.String(), Msg: why})
	}
	l.mu.Unlock()
	l.client.keepAlive.remove(l)
	return idle
}

// enter registers a function that runs under the lease. The caller must call leave afterward.
func (l *lease) enter() error {
	if !l.live() {
		return context.Cause(l.ctx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil { // the lease ended concurrently, before this function was counted as running
		return context.Cause(l.ctx)
	}
	l.active++
	return nil
}

func (l *lease) leave() {
	l.mu.Lock()
	l.active--
	ack := l.ack && l.active == 0
	if ack {
		l.ack = false
	}
	l.mu.Unlock()
	if ack {
		l.client.background(l.end)
	}
}

// release ends the lease and all claims and locks under it, both locally and in the cluster.
func (l *lease) release(ctx context.Context) error {
	l.mu.Lock()
	if l.ctx.Err() == nil {
		l.timer.Stop()
		l.cancel(&hawser.Error{Code: hawser.CodeOwnershipLost, Op: "lease", Key: l.id.String(), Msg: "the lease was released"})
	}
	l.ack = false
	l.mu.Unlock()
	l.client.keepAlive.remove(l)
	return l.end(ctx)
}

// end asks the cluster to end the lease.
func (l *lease) end(ctx context.Context) error {
	_, err := hawserv1.NewCoordinationClient(l.client.change("end lease", l.id.String())).EndLease(ctx, &hawserv1.EndLeaseRequest{Lease: l.id[:], Generation: l.generation})
	return err
}
