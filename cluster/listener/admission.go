// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/tap"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxCalls limits the client calls that a node handles concurrently over all connections, except
// for multiplexed calls (see maxShortCalls).
//
// The limit bounds memory. gRPC buffers a whole message of up to 512 KiB before the node sees it,
// and a stream may send another 512 KiB ahead. Requests, including hostile ones, therefore hold at
// most 512 MiB, and 64 MiB more for renewals.
//
// Responses add to that. A restore holds one message of at most 256 KiB, its wire encoding, and one
// content of 128 KiB, however slowly the client reads. Responses on multiplexed streams hold about
// 64 MiB in total while they wait for slow clients (package mux). The service has lower limits of
// its own for calls that need more memory.
const maxCalls = 512

// renewalShare lets new KeepAlive streams exceed the limit on calls by this fraction of it, so that other
// calls cannot keep them out.
const renewalShare = 8

// maxShortCalls limits the concurrent multiplexed calls. Such a request has at most 32 KiB, so they
// hold 128 MiB in total. A restore counts as [restoreWeight] calls, because the node may read 384
// KiB before it finds the response too large to multiplex. That bounds restores to 384 MiB. The
// limit must allow a thousand agents of one program to save at the same time.
const (
	maxShortCalls = 4096
	restoreWeight = 4
)

// firstMessageTimeout is the time within which the first message of a call must arrive completely.
// Without it, calls that send only headers could hold all slots.
const firstMessageTimeout = 20 * time.Second

// These constants limit long-lived streams, which stop counting against maxCalls after their first
// message. Otherwise watches would use up the slots for calls. A watch receives no further
// messages. A KeepAlive stream may receive a message at any time, and one such stream renews all
// leases of a client.
const (
	maxWatches    = 20_000
	maxKeepAlives = 2 * maxClients // a client may still await a late response on a second stream
	// maxMuxStreams allows one multiplexing stream per connection, plus streams that are about to
	// end.
	maxMuxStreams = 2 * maxClients
	// shareWeight gives a single identity up to nine tenths of these streams.
	shareWeight = 9
)

// MaxStreamsPerConn is the limit on the gRPC streams of one connection. A program has one connection,
// and uses one stream for each awaited claim, inbox and watch. If these filled the connection, the
// program's saves and lease renewals would have to wait for them.
const MaxStreamsPerConn = maxWatches + maxCalls

// Admission limits the calls in flight on the client port. A call counts from the arrival of its
// headers, before any of its message is read, until its stream ends. A server must install Tap,
// Unary and Stream together. Admission is safe for concurrent use.
type Admission struct {
	limit, shortLimit   int64
	firstMessageTimeout time.Duration
	calls, shortCalls   atomic.Int64
	watches, keepAlives atomic.Int64
	muxStreams          atomic.Int64
	// watchShares divides the watches among identities.
	watchShares *flowcontrol.FairSemaphore
}

// NewAdmission returns an Admission with the default limits.
func NewAdmission() *Admission {
	return &Admission{
		limit: maxCalls, shortLimit: maxShortCalls, firstMessageTimeout: firstMessageTimeout,
		watchShares: flowcontrol.NewFairSemaphore(maxWatches, shareWeight),
	}
}

// Watches returns the use of the limit on watches and waits: that of the identity with the most streams, or that
// of all callers without access control.
func (a *Admission) Watches() (open, limit int) {
	if open, limit = a.watchShares.Fullest(); open > 0 {
		return open, limit
	}
	return int(a.watches.Load()), maxWatches
}

// longLived returns the counter and the limit for a method with long-lived streams. The counter is
// nil for other methods.
func (a *Admission) longLived(method string) (counter *atomic.Int64, limit int64) {
	switch method {
	case hawserv1.Watch_Watch_FullMethodName, hawserv1.Coordination_Observe_FullMethodName,
		hawserv1.Transactions_Transact_FullMethodName, hawserv1.Transactions_Participate_FullMethodName,
		hawserv1.Transactions_ExchangeVotes_FullMethodName, hawserv1.Messages_Inbox_FullMethodName:
		return &a.watches, maxWatches
	case hawserv1.Coordination_KeepAlive_FullMethodName:
		return &a.keepAlives, maxKeepAlives
	case hawserv1.Calls_Exchange_FullMethodName:
		return &a.muxStreams, maxMuxStreams
	}
	return nil, 0
}

var errTooManyCalls error = &hawser.Error{
	Code: hawser.CodeOverloaded, Op: "call", Msg: "too many concurrent calls on this node; retry later or use another node",
}

// slotKey is the context key for a call's share of the limit on calls in flight.
type slotKey struct{}

// slot holds the callbacks with which an admitted call stops counting against the limits on calls
// in flight.
type slot struct {
	arrived func() bool // called when the first message has arrived
	release func()      // stops counting the call against the limit
	ended   func()      // stops counting the call on its connection
}

func slotOf(ctx context.Context) slot {
	if p, ok := ctx.Value(slotKey{}).(slot); ok {
		return p
	}
	return slot{arrived: func() bool { return false }, release: func() {}, ended: func() {}} // a health watch is not counted
}

func (p slot) end() {
	p.release()
	p.ended()
}

// Tap is a tap.ServerInHandle that rejects calls above the limit with hawser.ErrOverloaded. No slot
// can leak: the stream's context always ends with the stream, and Tap cancels a call whose first
// message does not arrive in time.
func (a *Admission) Tap(ctx context.Context, call *tap.Info) (context.Context, error) {
	conn := connOf(ctx)
	if err := conn.begin(call.FullMethodName); err != nil {
		return nil, wire.ToStatus(err, wire.Leader{})
	}
	if call.FullMethodName == grpc_health_v1.Health_Watch_FullMethodName {
		conn.end()      // any caller may open a health watch, so it must not prevent the eviction of its connection
		return ctx, nil // a health watch lasts as long as its client, and needs no memory
	}
	limit := a.limit
	if call.FullMethodName == hawserv1.Coordination_KeepAlive_FullMethodName {
		limit += limit / renewalShare
	}
	if a.calls.Add(1) > limit {
		a.calls.Add(-1)
		conn.end()
		return nil, wire.ToStatus(errTooManyCalls, wire.Leader{})
	}
	gone := sync.OnceFunc(conn.end)
	ctx, end := context.WithCancel(ctx) // canceled at the latest when the stream ends
	timeout := time.AfterFunc(a.firstMessageTimeout, end)
	ended := context.AfterFunc(ctx, func() {
		timeout.Stop()
		a.calls.Add(-1)
		gone()
	})
	release := func() {
		if ended() {
			a.calls.Add(-1)
		}
	}
	return service.Tap(context.WithValue(ctx, slotKey{}, slot{arrived: timeout.Stop, release: release, ended: gone}), call)
}

// Unary is a grpc.UnaryServerInterceptor that stops counting a call against the limit when its
// handler returns. The end of the call's context would have the same effect, but that costs a
// goroutine.
func (a *Admission) Unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	p := slotOf(ctx)
	p.arrived()
	defer p.end()
	return handler(ctx, req)
}

// Stream is the streaming counterpart of [Admission.Unary]. It also enforces the limits on
// long-lived streams.
func (a *Admission) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	p := slotOf(stream.Context())
	if counter, limit := a.longLived(info.FullMethod); counter != nil {
		defer counter.Add(-1)
		if counter.Add(1) > limit {
			return wire.ToStatus(errTooManyCalls, wire.Leader{})
		}
		defer p.ended()
		return handler(srv, &firstMessageStream{ServerStream: stream, once: sync.OnceFunc(func() {
			p.arrived()
			p.release() // a long-lived stream no longer counts as a call
			if info.FullMethod == hawserv1.Calls_Exchange_FullMethodName {
				p.ended() // count the connection as busy only while multiplexed calls are in flight, not while their stream is open
			}
		})})
	}
	defer p.end()
	return handler(srv, &firstMessageStream{ServerStream: stream, once: sync.OnceFunc(func() { p.arrived() })})
}

// FairShare returns an interceptor that keeps one identity from taking all long-lived streams. It
// must run after the caller has been authenticated.
func (a *Admission) FairShare() grpc.StreamServerInterceptor {
	semaphores := map[*atomic.Int64]*flowcontrol.FairSemaphore{&a.watches: a.watchShares, &a.keepAlives: flowcontrol.NewFairSemaphore(maxKeepAlives, shareWeight)}
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		counter, _ := a.longLived(info.FullMethod)
		if p, identity := semaphores[counter], auth.From(stream.Context()).Identity; p != nil && identity != "" {
			if !p.TryAcquire(identity, 1) {
				return errTooManyStreams
			}
			defer p.Release(identity, 1)
		}
		return handler(srv, stream)
	}
}

var errTooManyStreams error = &hawser.Error{
	Code: hawser.CodeOverloaded, Op: "call", Msg: "your identity has too many open streams on this node; close some or use another node",
}

// Begin implements mux.Admission.
func (a *Admission) Begin(ctx context.Context, method string) error {
	conn := connOf(ctx)
	if err := conn.begin(method); err != nil {
		return wire.ToStatus(err, wire.Leader{})
	}
	if counter, weight, limit := a.counterFor(method); counter.Add(weight) > limit {
		a.End(ctx, method)
		return wire.ToStatus(errTooManyCalls, wire.Leader{})
	}
	return nil
}

// End implements mux.Admission.
func (a *Admission) End(ctx context.Context, method string) {
	counter, weight, _ := a.counterFor(method)
	counter.Add(-weight)
	connOf(ctx).end()
}

// counterFor returns the counter of calls in flight that applies to a multiplexed or local call of method,
// the amount that the call adds to the counter, and the counter's limit.
func (a *Admission) counterFor(method string) (counter *atomic.Int64, weight, limit int64) {
	counter, limit = a.longLived(method)
	switch {
	case counter != nil:
		return counter, 1, limit
	case !mux.CanMultiplex(method):
		return &a.calls, 1, a.limit
	case method == hawserv1.State_Restore_FullMethodName:
		return &a.shortCalls, restoreWeight, a.shortLimit
	}
	return &a.shortCalls, 1, a.shortLimit
}

// firstMessageStream is a stream that runs a callback after its first receive.
type firstMessageStream struct {
	grpc.ServerStream

	once func()
}

// RecvMsg implements grpc.ServerStream.
func (s *firstMessageStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	s.once()
	return err
}
