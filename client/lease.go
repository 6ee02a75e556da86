// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// endTimeout bounds the end of a lease that nobody waits for.
const endTimeout = 2 * time.Second

// lease is a lease of this process. It is good until its deadline: the time at
// which the last renewal that was confirmed was sent, and its TTL less a tenth.
// The cluster counts the TTL from the receipt, which is later, and in full.
type lease struct {
	client     *Client
	id         hawser.LeaseID
	ttl        time.Duration
	generation uint64
	// ctx ends with the lease; its cause is why.
	ctx    context.Context //nolint:containedctx // it is the lease's own end
	cancel context.CancelCauseFunc

	mu       sync.Mutex
	deadline time.Duration // on bootNow's clock
	timer    *time.Timer
	// refusal says why the cluster refused the newest renewals, "" if it did not.
	refusal string
	// active counts the functions that run under it; ack is set when the last of
	// them has to tell the cluster that the end is known.
	active int
	ack    bool
	// awaited are the agents that this process waits for under it.
	awaited map[hawser.AgentID]struct{}
	// holds is the table of a shared lease; nil for a lease of one hold, which ends with that hold.
	holds *holdTable
	// reporting are those whose reports go with the renewals.
	reporting []*reporting
}

// openLease opens a lease, and has it renewed from then on. It is for one resource, or
// shared by many holds if that is nil.
func (c *Client) openLease(ctx context.Context, ttl time.Duration, of *hawser.Resource) (*lease, error) {
	if ttl < hawser.MinTTL || ttl > hawser.MaxTTL {
		return nil, &hawser.Error{
			Code: hawser.CodeInvalid, Op: "open lease", Msg: fmt.Sprintf("a time to live of %s; %s to %s are possible", ttl, hawser.MinTTL, hawser.MaxTTL),
		}
	}
	l := &lease{client: c, id: hawser.NewLeaseID(), ttl: ttl}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	if of == nil {
		l.holds = &holdTable{lease: l, of: make(map[hawser.Resource]*hold)}
	}
	req := &hawserv1.OpenLeaseRequest{Lease: l.id[:], Ttl: durationpb.New(ttl), Instance: c.cfg.Instance}
	// The cluster counts from whichever attempt it executes, and that may be the
	// first though a later one was answered.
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
	l.mu.Lock()
	l.deadline = sent + ttl - ttl/10
	confirmed := l.deadline - bootNow()
	l.timer = time.AfterFunc(confirmed, l.expire)
	l.mu.Unlock()
	if err := c.renewer.add(l, confirmed); err != nil {
		c.background(l.end)
		return nil, err
	}
	return l, nil
}

// confirm notes that a renewal sent at that time was confirmed.
func (l *lease) confirm(sent time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.deadline, l.refusal = max(l.deadline, sent+l.ttl-l.ttl/10), ""
	}
}

// refuse notes why a renewal failed, if the cluster refuses whoever sends it.
func (l *lease) refuse(err error) {
	if !isRefusal(err) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refusal = ": " + wire.FromStatus(err).Error()
}

// isRefusal reports whether an error is about who asks.
func isRefusal(err error) bool {
	err = wire.FromStatus(err)
	return errors.Is(err, hawser.ErrUnauthenticated) || errors.Is(err, hawser.ErrPermissionDenied)
}

// unconfirmed says why the lease ends by the clock.
func (l *lease) unconfirmed() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return "no renewal was confirmed in time" + l.refusal
}

// expire is called when the deadline as it was last time has come.
func (l *lease) expire() {
	l.mu.Lock()
	left := l.deadline - bootNow()
	if left > 0 && l.ctx.Err() == nil {
		l.timer.Reset(left)
	}
	l.mu.Unlock()
	if left <= 0 {
		l.lose(l.unconfirmed())
	}
}

// await notes that this process waits for an agent, until done is called.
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

// follows yields the agents that this process waits for, with the version that it has.
// Agents without one are left out.
func (l *lease) follows(yield func(id hawser.AgentID, version uint64) bool) {
	l.mu.Lock()
	awaited := slices.Collect(maps.Keys(l.awaited))
	l.mu.Unlock()
	for _, id := range awaited {
		if version := l.client.cache.newest(id); version != 0 && !yield(id, version) {
			return
		}
	}
}

// ended notes that somebody else has ended a hold.
func (l *lease) ended(resource hawser.Resource, token uint64, why string) {
	if l.holds == nil {
		l.lose(why)
		return
	}
	if h := l.holds.find(resource, token); h != nil {
		h.lose(why)
	}
}

// live reports whether the lease can be counted on now. It looks at the clock:
// after a pause this process may not have been told of anything yet.
func (l *lease) live() bool {
	l.mu.Lock()
	over := bootNow() >= l.deadline
	l.mu.Unlock()
	if over {
		l.lose(l.unconfirmed())
	}
	return l.ctx.Err() == nil
}

// lose ends the lease on this side. If functions run under it, the cluster
// learns of that when the last of them returns, else when its time is over or
// the holder releases. It reports whether none runs.
func (l *lease) lose(why string) (idle bool) {
	l.mu.Lock()
	idle = l.active == 0
	if l.ctx.Err() == nil {
		l.ack = l.active > 0
		l.timer.Stop()
		l.cancel(&hawser.Error{Code: hawser.CodeOwnershipLost, Op: "lease", Key: l.id.String(), Msg: why})
	}
	l.mu.Unlock()
	l.client.renewer.remove(l)
	return idle
}

// enter begins a function that runs under the lease; leave ends it.
func (l *lease) enter() error {
	if !l.live() {
		return context.Cause(l.ctx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil { // lost since, by one who saw nobody active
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

// release ends the lease everywhere, with all that is held under it.
func (l *lease) release(ctx context.Context) error {
	l.mu.Lock()
	if l.ctx.Err() == nil {
		l.timer.Stop()
		l.cancel(&hawser.Error{Code: hawser.CodeOwnershipLost, Op: "lease", Key: l.id.String(), Msg: "it was released"})
	}
	l.ack = false
	l.mu.Unlock()
	l.client.renewer.remove(l)
	return l.end(ctx)
}

// end tells the cluster that the lease is over.
func (l *lease) end(ctx context.Context) error {
	_, err := hawserv1.NewCoordinationClient(l.client.change("end lease", l.id.String())).EndLease(ctx, &hawserv1.EndLeaseRequest{Lease: l.id[:], Generation: l.generation})
	return err
}
