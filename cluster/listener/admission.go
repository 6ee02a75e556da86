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
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxCalls bounds the calls of all clients that a node works on at a time,
// over all connections, but for those of maxShortCalls. A call may bring a message of 512 KiB (maxMessage),
// which is in memory whole before anything of ours sees it, and a stream as
// much again (streamWindow); so this bounds the memory of what clients send,
// hostile ones too, to 512 MiB. Answers come on top: a restore holds one message
// of at most 256 KiB, as packed for the wire too, and one content of 128 KiB,
// however slowly it is taken. Those that share a stream with other calls hold
// some 64 MiB together while they wait for slow clients (package mux).
// Calls that need more than that have fewer places of their own in the service.
const maxCalls = 512

// maxShortCalls bounds, in the same way, those that came together with others: a request has at
// most 32 KiB there, so they hold 128 MiB. A restore counts as [restoreWeight] of them, because
// the node may read 384 KiB before it finds the answer too long to go with others; that makes
// 384 MiB. A thousand agents of one program that save at the same time must find places.
const (
	maxShortCalls = 4096
	restoreWeight = 4
)

// firstMessageTimeout is within what the first message of a call has to arrive whole.
// Otherwise calls that sent only their headers would hold all places, for
// nothing.
const firstMessageTimeout = 20 * time.Second

// Streams that stay are counted apart once their handler runs, or the watchers
// would leave no room for calls. A watch or observation has brought its only
// message by then; a KeepAlive may bring one at any time, of a client with all
// its leases.
const (
	maxWatches    = 20_000
	maxKeepAlives = 4_096
	// maxMuxStreams are one for each connection, and some that are about to end.
	maxMuxStreams = 2 * maxClients
)

// MaxStreamsPerConn is the limit on the gRPC streams of one connection. A program has one connection,
// and uses one stream for each awaited claim, inbox and watch. If these filled the connection, the
// program's saves and lease renewals would have to wait for them.
const MaxStreamsPerConn = maxWatches + maxCalls

// admission counts the calls under way. A call is counted from its headers,
// before a byte of its message is read, until its stream ends.
type Admission struct {
	limit, shortLimit   int64
	firstMessageTimeout time.Duration
	calls, shortCalls   atomic.Int64
	watches, keepAlives atomic.Int64
	muxStreams          atomic.Int64
}

// NewAdmission returns an Admission with the default limits.
func NewAdmission() *Admission {
	return &Admission{limit: maxCalls, shortLimit: maxShortCalls, firstMessageTimeout: firstMessageTimeout}
}

// longLived returns the counter of a method whose streams stay, with its limit;
// nil for others.
func (a *Admission) longLived(method string) (counter *atomic.Int64, limit int64) {
	switch method {
	case hawserv1.Watch_Watch_FullMethodName, hawserv1.Coordination_Observe_FullMethodName,
		hawserv1.Transactions_Transact_FullMethodName, hawserv1.Transactions_Participate_FullMethodName,
		hawserv1.Messages_Inbox_FullMethodName:
		return &a.watches, maxWatches
	case hawserv1.Coordination_KeepAlive_FullMethodName:
		return &a.keepAlives, maxKeepAlives
	case hawserv1.Calls_Exchange_FullMethodName:
		return &a.muxStreams, maxMuxStreams
	}
	return nil, 0
}

var errTooManyCalls error = &hawser.Error{
	Code: hawser.CodeOverloaded, Op: "call", Msg: "this node works on as many calls as it can; repeat it after a while, or at another node",
}

// slotKey is the context key of the place of a call.
type slotKey struct{}

// slot is held by one call.
type slot struct {
	arrived func() bool // its first message is there
	release func()      // it is counted no more
	ended   func()      // its connection has one call less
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

// tap is a tap.ServerInHandle. It refuses a call above the limit with
// hawser.ErrOverloaded. The stream's context ends with the stream, whatever
// becomes of it, so nothing is counted for ever: a call whose first message does
// not arrive in time ends.
func (a *Admission) Tap(ctx context.Context, call *tap.Info) (context.Context, error) {
	conn := connOf(ctx)
	if err := conn.begin(call.FullMethodName); err != nil {
		return nil, wire.ToStatus(err, wire.Leader{})
	}
	if call.FullMethodName == grpc_health_v1.Health_Watch_FullMethodName {
		conn.end()      // anybody may open one, so it must not keep its connection from making room
		return ctx, nil // it stays as long as the watcher, and needs no memory
	}
	if a.calls.Add(1) > a.limit {
		a.calls.Add(-1)
		conn.end()
		return nil, wire.ToStatus(errTooManyCalls, wire.Leader{})
	}
	gone := sync.OnceFunc(conn.end)
	ctx, end := context.WithCancel(ctx) // ends with the stream at the latest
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

// unary ends the count of a call that was answered, without the goroutine
// that the end of its context would take.
func (a *Admission) Unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	p := slotOf(ctx)
	p.arrived()
	defer p.end()
	return handler(ctx, req)
}

// stream is unary for streaming calls.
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
			p.release() // a stream that stays no longer counts as a call
			if info.FullMethod == hawserv1.Calls_Exchange_FullMethodName {
				p.ended() // its connection is in use while its calls are under way
			}
		})})
	}
	defer p.end()
	return handler(srv, &firstMessageStream{ServerStream: stream, once: sync.OnceFunc(func() { p.arrived() })})
}

// shares returns the interceptor that keeps one identity from taking all streams that stay. It comes
// after the caller is known.
func (a *Admission) FairShare() grpc.StreamServerInterceptor {
	const weight = 9 // an identity alone gets nine tenths
	semaphores := map[*atomic.Int64]*flowcontrol.Places{&a.watches: flowcontrol.NewPlaces(maxWatches, weight), &a.keepAlives: flowcontrol.NewPlaces(maxKeepAlives, weight)}
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		counter, _ := a.longLived(info.FullMethod)
		if p, identity := semaphores[counter], auth.From(stream.Context()).Identity; p != nil && identity != "" {
			if !p.Take(identity, 1) {
				return errTooManyStreams
			}
			defer p.Release(identity, 1)
		}
		return handler(srv, stream)
	}
}

var errTooManyStreams error = &hawser.Error{
	Code: hawser.CodeOverloaded, Op: "call", Msg: "this node keeps as many of your streams open as it may; end some, or use another node",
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

// counterFor returns the counter of a call that came with others, what it counts there, and the limit.
func (a *Admission) counterFor(method string) (counter *atomic.Int64, weight, limit int64) {
	counter, limit = a.longLived(method)
	switch {
	case counter != nil:
		return counter, 1, limit
	case method == hawserv1.State_Restore_FullMethodName:
		return &a.shortCalls, restoreWeight, a.shortLimit
	}
	return &a.shortCalls, 1, a.shortLimit
}

// firstMessageStream is a stream that tells once when its first message was received.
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
