// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// HoldOption is an option of [Agent.Claim] and [Client.Lock].
type HoldOption func(o *holdOptions)

type holdOptions struct {
	ttl      time.Duration
	priority int32
	noWait   bool
	capacity uint32
	reporter *Reporter
	under    *Lease
}

// TTL sets how long the claim or lock lasts after this process stops renewing it, from 500 ms to
// one hour. The default is 3 s. The client renews the lease six times per TTL. The client considers
// the lease lost a tenth of the TTL earlier than the cluster does.
func TTL(ttl time.Duration) HoldOption { return func(o *holdOptions) { o.ttl = ttl } }

// Priority queues the caller ahead of waiters with a lower priority. The default is 0.
func Priority(n int32) HoldOption { return func(o *holdOptions) { o.priority = n } }

// NoWait makes the call fail with hawser.ErrBusy instead of waiting if the resource is held.
func NoWait() HoldOption { return func(o *holdOptions) { o.noWait = true } }

// Capacity makes a lock a semaphore with up to n holders. All users of the lock must pass the same
// n. Claims ignore this option.
func Capacity(n uint32) HoldOption { return func(o *holdOptions) { o.capacity = n } }

// hold is one claim or one lock of this process. These types own each other:
//
//	keepAlive    one per client; renews all its leases on one stream
//	lease        expires unless it is renewed; when it ends, its holds end
//	holdTable    the holds of a shared lease, which is exported as [Lease]
//	hold         one resource under a lease, with its fence
//	Claim, Lock  the exported forms of a hold on an agent and on a lock
//
// Without [Under], a hold has its own lease, and that lease has no table. An inherited claim has no
// lease. A hawser.Holding is the cluster's view of a resource, with all its holders and waiters.
type hold struct {
	lease    *lease
	resource hawser.Resource
	grant    *hawserv1.AcquireResponse
	// ctx is canceled, with a cause, when the claim or lock ends. If the claim or lock has a lease
	// of its own, ctx and cancel are those of that lease.
	ctx    context.Context //nolint:containedctx // is canceled when the claim or lock ends
	cancel context.CancelCauseFunc
	// gone is closed when the lease no longer holds the resource or waits for it.
	gone chan struct{}
	// isUndo is set if the hold exists only to be released; see [holdTable.undoLateAcquire].
	isUndo bool
	// loss is the result of Err once ctx has ended. It is one value, so that errors.Is recognizes it.
	loss     error
	lossOnce sync.Once

	mu sync.Mutex
	// token is the fencing token, or 0 before the grant.
	token uint64
	// active counts the functions that are running under this claim or lock. It is used only if the
	// lease is shared. ack is true if the client must notify the cluster that the claim or lock has
	// ended when the last function returns.
	active int
	ack    bool
	// outcomeUnknown is set if the cluster may have executed the last acquire request, or may still
	// execute it.
	outcomeUnknown bool
}

func (l *lease) newHold(name hawser.Resource) *hold {
	h := &hold{lease: l, resource: name, ctx: l.ctx, cancel: l.cancel}
	if l.holds != nil {
		h.ctx, h.cancel = context.WithCancelCause(l.ctx)
		h.gone = make(chan struct{})
	}
	return h
}

// acquire waits for a resource. If an outage or a pause of this process ends the wait, acquire
// queues again under a new lease, unless the lease belongs to the caller.
func (c *Client) acquire(ctx context.Context, name hawser.Resource, o holdOptions) (*hold, error) {
	for failures := 0; ; failures++ {
		h, err := c.acquireOnce(ctx, name, o)
		if err == nil || o.noWait || o.under != nil || !flowcontrol.MayRequeue(ctx) || !c.mayQueueAgain(err) {
			return h, err
		}
		if failures == 0 {
			c.cfg.Logger.WarnContext(ctx, "a wait was interrupted, and continues when the cluster responds", "resource", name.String(), "reason", interruption(err))
		}
		if backOff(ctx, failures, maxWorkBackoff); ctx.Err() != nil {
			return nil, waitEnded("acquire", name.String(), context.Cause(ctx))
		}
	}
}

// mayQueueAgain reports whether a wait that has failed with err can continue under a new lease. A
// client that has never reached a cluster gives up, because its endpoints may be wrong.
func (c *Client) mayQueueAgain(err error) bool {
	return !c.router.isClosed() && (transient.Lost(err) || c.generation.Load() != 0 && isRetryable(err))
}

// interruption describes the error that has interrupted a wait. It avoids the words "ownership lost",
// because a waiter owns nothing.
func interruption(err error) string {
	if e, ok := errors.AsType[*hawser.Error](err); ok && e.Code == hawser.CodeOwnershipLost {
		return e.Msg
	}
	return err.Error()
}

// acquireOnce waits for a resource, under the lease in o or under a new lease.
func (c *Client) acquireOnce(ctx context.Context, name hawser.Resource, o holdOptions) (*hold, error) {
	gate := flowcontrol.ClaimGateOf(ctx)
	if err := gate.Begin(ctx); err != nil {
		return nil, waitEnded("acquire", name.String(), err)
	}
	defer gate.End()
	l, err := c.leaseFor(ctx, name, o)
	if err != nil {
		return nil, err
	}
	h := l.newHold(name)
	// Stop waiting if the lease ends, because the cluster then removes the lease from the wait
	// queue.
	waiting, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(h.ctx, func() { cancel(context.Cause(h.ctx)) })() //nolint:contextcheck // the context intentionally derives from the lease, not from the caller
	if l.holds != nil {
		if err := l.holds.add(waiting, h, o.noWait); err != nil {
			return nil, err
		}
	}
	if name.Kind == hawser.ResourceClaim {
		defer l.await(name.Name)()
		_ = h.report(o.reporter) // no need to call the returned stop function, because reporting ends with the claim
	}
	if err = h.wait(waiting, o); err == nil && !o.noWait && !h.live() { // the grant has arrived after the lease's deadline
		err = h.Err()
	}
	if err != nil {
		if h.ctx.Err() != nil && ctx.Err() == nil {
			err = context.Cause(h.ctx) //nolint:contextcheck // h.ctx derives from the lease and not from ctx, and its cause is the reason that the wait ended
		}
		h.abandon()
		return nil, err
	}
	return h, nil
}

// leaseFor returns the lease that the caller passed with [Under]. Without that option, it opens a
// new lease for this resource alone.
func (c *Client) leaseFor(ctx context.Context, name hawser.Resource, o holdOptions) (*lease, error) {
	if o.under == nil {
		return c.openLease(ctx, o.ttl, &name)
	}
	l := o.under.lease
	if l.client.shared != c.shared {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "acquire", Key: l.id.String(), Msg: "the lease belongs to another client"}
	}
	if !l.live() {
		return nil, context.Cause(l.ctx) //nolint:contextcheck // l.ctx is the lease's context, and its cause is the reason that the lease ended
	}
	return l, nil
}

// abandon gives up on a claim or lock that the cluster has granted or may have granted. It releases
// the claim or lock in the background.
func (h *hold) abandon() {
	h.lose("the acquisition was abandoned")
	if h.lease.holds == nil {
		h.lease.client.background(h.lease.end)
		return
	}
	h.lease.holds.releaseLater(h)
}

// wait blocks until the resource is granted. The request that follows a grant bypasses the gate.
func (h *hold) wait(ctx context.Context, o holdOptions) error {
	gate := flowcontrol.ClaimGateOf(ctx)
	for {
		err := h.sendAcquire(ctx, o)
		gate.End()
		h.outcomeUnknown = err != nil && isRetryable(err)
		if err == nil && h.grant.GetGranted() {
			h.mu.Lock()
			h.token = h.grant.GetToken()
			h.mu.Unlock()
			return nil
		}
		if err == nil {
			gate.Queued()
			err = h.observe(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return waitEnded("acquire", h.resource.String(), context.Cause(ctx))
		case err != nil && !isRetryable(err):
			return err
		case err != nil:
			sleepJitter(ctx)
			_ = gate.Begin(ctx) // if ctx has ended, the next request fails
		}
	}
}

func waitEnded(op, key string, cause error) error {
	if hawser.CodeOf(cause) != hawser.CodeInternal {
		return cause
	}
	return notStarted(op, key, cause)
}

// isRetryable reports whether a retry on another node or after a delay may resolve err.
// CodeWrongCluster is not retryable here, because the caller must learn that all nodes belong to
// another cluster.
func isRetryable(err error) bool {
	code := hawser.CodeOf(err)
	return !errors.Is(err, errClosed) && code != hawser.CodeWrongCluster && (code.Retry() != hawser.RetryNever || code == hawser.CodeDeadline || code == hawser.CodeCanceled || code == hawser.CodeInternal)
}

// sendAcquire sends the acquire request, which is idempotent.
func (h *hold) sendAcquire(ctx context.Context, o holdOptions) error {
	req := &hawserv1.AcquireRequest{
		Resource: wire.ResourceToProto(h.resource), Lease: h.lease.id[:], Priority: o.priority, Capacity: o.capacity, NoWait: o.noWait,
		Generation: h.lease.generation,
	}
	cl := h.lease.client.change("acquire", h.resource.String())
	cl.acquires(h.resource)
	var err error
	h.grant, err = hawserv1.NewCoordinationClient(cl).Acquire(ctx, req)
	if cl.maybeExecuted && h.lease.holds != nil {
		h.lease.holds.undoLateAcquire(h.resource)
	}
	return err
}

// observe blocks while the request for the claim or lock is in the cluster's wait queue.
func (h *hold) observe(ctx context.Context) error {
	req := &hawserv1.ObserveRequest{
		Resource: wire.ResourceToProto(h.resource), Lease: h.lease.id[:], Read: &hawserv1.ReadOptions{MinRevision: h.grant.GetHeader().GetRevision()},
	}
	cl := h.lease.client.readAnywhere("wait for", h.resource.String())
	for m, err := range follow(ctx, cl, hawserv1.NewCoordinationClient(cl).Observe, req) {
		if err != nil || m.GetHold().GetState() != hawserv1.Hold_STATE_QUEUED {
			return err
		}
	}
	return nil
}

// Fence returns the proof of ownership to present to other systems; see [hawser.Guard].
func (h *hold) Fence() hawser.Fence {
	return hawser.Fence{Resource: h.resource.String(), Token: h.grant.GetToken()}
}

// Done returns a channel that is closed when the claim or lock is lost: it was released or revoked,
// or no renewal was confirmed in time.
func (h *hold) Done() <-chan struct{} { return h.ctx.Done() }

// Err returns nil until Done is closed. After that, it returns an error that matches
// hawser.ErrOwnershipLost and explains the loss.
func (h *hold) Err() error {
	if h.ctx.Err() == nil {
		return nil
	}
	h.lossOnce.Do(func() { h.loss = h.lost(context.Cause(h.ctx)) })
	return h.loss
}

// live reports whether the claim or lock is still valid.
func (h *hold) live() bool { return (h.lease == nil || h.lease.live()) && h.ctx.Err() == nil }

// lose ends the claim or lock locally. If functions are running under it, the client notifies the
// cluster when the last function returns.
func (h *hold) lose(why string) {
	if h.lease.holds == nil {
		h.lease.lose(why)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() == nil {
		h.ack = h.active > 0
		h.cancel(&hawser.Error{Code: hawser.CodeOwnershipLost, Op: "lease", Key: h.lease.id.String(), Msg: why})
	}
}

// enter registers a function that runs under the claim or lock. The caller must call leave
// afterward.
func (h *hold) enter() error {
	if err := h.lease.enter(); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx.Err() != nil {
		defer h.lease.leave()
		return context.Cause(h.ctx)
	}
	h.active++
	return nil
}

func (h *hold) leave() {
	h.mu.Lock()
	h.active--
	ack := h.ack && h.active == 0
	if ack {
		h.ack = false
	}
	h.mu.Unlock()
	if ack {
		h.lease.holds.releaseLater(h)
	}
	h.lease.leave()
}

func (h *hold) lost(cause error) error {
	lost := &hawser.Error{Code: hawser.CodeOwnershipLost, Op: h.resource.Kind.String(), Key: h.resource.Name.String()}
	if why, ok := errors.AsType[*hawser.Error](cause); ok {
		lost.Msg = why.Msg
	}
	return lost
}

// Do calls f with a context that is canceled when the claim or lock is lost. The context's cause
// then matches hawser.ErrOwnershipLost. Do does not call f if it is already lost.
//
// The cluster grants the resource to another instance only after the cancellation. After a
// revocation, it also waits until f returns or the TTL elapses. Mutual exclusion therefore holds
// only if f stops when its context is canceled. Writes to other systems should carry the fence.
func (h *hold) Do(ctx context.Context, f func(context.Context) error) error {
	if h.lease != nil {
		if err := h.enter(); err != nil {
			return h.lost(err)
		}
		defer h.leave()
	} else if err := h.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(h.ctx, func() { cancel(h.Err()) })() //nolint:contextcheck // the context intentionally derives from the lease, not from the caller
	return f(ctx)
}

// Release releases the claim or lock, and the next waiter gets it immediately. It is not an error
// to release twice, or after a loss. If the release fails, the resource is freed when its lease
// ends. Under a shared lease, the client keeps retrying until then.
func (h *hold) Release(ctx context.Context) error {
	if h.lease == nil {
		h.cancel(nil)
		return nil
	}
	if h.lease.holds == nil {
		return h.lease.release(ctx)
	}
	return h.lease.holds.release(ctx, h)
}

// Lock is a lock or a semaphore slot that this process holds. Create one with [Client.Lock]. A Lock
// is safe for concurrent use.
type Lock struct{ *hold }

// lockLogDelay is the time after which a wait for a lock without a deadline is logged.
const lockLogDelay = 5 * time.Second

// Lock blocks until this process holds the named lock, or ctx ends. Lock names follow the same
// rules as agent names, but are unrelated to agents. Locks are not reentrant: a caller that already
// holds the lock waits for itself. If ctx has no deadline, the wait is logged to [Config.Logger]
// after 5 s. The wait lasts through outages, as in [Agent.Claim].
//
// A lock protects only systems that check its fence. A process that was paused for longer than the
// TTL resumes without knowing that it has lost the lock.
func (c *Client) Lock(ctx context.Context, name string, opts ...HoldOption) (*Lock, error) {
	id, err := hawser.NewAgentID(c.cfg.Namespace, name)
	if err != nil {
		return nil, err
	}
	if _, ends := ctx.Deadline(); !ends {
		defer time.AfterFunc(lockLogDelay, func() {
			c.cfg.Logger.InfoContext(ctx, `waiting for a lock without a deadline; "hawser lock list" shows its holders`, "lock", id.String())
		}).Stop()
	}
	h, err := c.acquire(ctx, hawser.Resource{Kind: hawser.ResourceLock, Name: id}, holdOptionsOf(opts))
	if err != nil {
		return nil, err
	}
	return &Lock{h}, nil
}

func holdOptionsOf(opts []HoldOption) holdOptions {
	o := holdOptions{ttl: hawser.DefaultTTL}
	for _, opt := range opts {
		opt(&o)
	}
	return o
}
