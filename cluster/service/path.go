// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"runtime/debug"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/ratelimit"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// Path is the way of every call from a port to its handler and back, whether the call comes alone
// or with others in a stream. Its steps, in order:
//
//  1. join the caller's trace, and find out who calls
//  2. refuse a call for another cluster, and bound the time of the call
//  3. decide by the rules of access, then by the caller's limits
//  4. run the handler; a defect in it does not end the process
//  5. count the answer for the limits, and hide what the caller may not see
//  6. tell the audit trail, the metrics and the log, and turn the error into a status
type Path struct {
	Service *Service
	Guard   *authz.Guard
	Log     *slog.Logger
	// Tracer may be nil.
	Tracer *tracing.Tracer
	// Forwarded marks the port of other nodes. Its calls are answered here or sent back, never
	// forwarded again. The node that took a call from its client has counted it, so the fields
	// below are zero, except Limits; see [ratelimit.Keeper.Forwarded].
	Forwarded bool

	Limits *ratelimit.Keeper
	Trail  *audit.Gatherer
	// Observe is told of every finished call.
	Observe func(method string, code hawser.Code, took time.Duration)
	// AwaitArchive refuses the calls of programs until an archive was restored.
	AwaitArchive bool
}

type forwardedKey struct{}

func isForwarded(ctx context.Context) bool { return ctx.Value(forwardedKey{}) != nil }

// Unary is a grpc.UnaryServerInterceptor. A handler that returns neither an answer nor an error
// has the client repeat the call alone (see package mux); only the repetition counts.
func (p *Path) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	method := info.FullMethod
	ctx, span := p.begin(ctx, method, req)
	began := time.Now()
	defer func() {
		if err = p.outcome(ctx, method, recover(), err); p.Observe != nil && (resp != nil || err != nil) {
			p.Observe(method, wire.CodeOf(err), time.Since(began))
		}
		p.logChange(ctx, method, req, err)
		err = p.end(span, err)
	}()
	if err := p.Service.checkCluster(ctx); err != nil {
		return nil, err
	}
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxCall)
		defer cancel()
	}
	admitted, err := p.Guard.Admit(ctx, method, req)
	if err == nil {
		resp, err = p.handle(ctx, method, req, handler)
		resp, err = p.Guard.Answer(admitted, resp, err)
	}
	if resp != nil || err != nil {
		p.Trail.Ended(ctx, method, req, err)
	}
	return resp, err
}

// handle runs the handler of a call that is within its limits.
func (p *Path) handle(ctx context.Context, method string, req any, handler grpc.UnaryHandler) (any, error) {
	taken, err := p.Limits.Take(ctx, method, req)
	if err = cmp.Or(err, p.checkAwaitingArchive(method)); err != nil {
		return nil, err
	}
	resp, err := handler(ctx, req)
	switch {
	case err != nil:
	case resp == nil:
		taken.Undo()
	default:
		taken.Answer(resp)
	}
	return resp, err
}

// Stream is a grpc.StreamServerInterceptor. Access and limits look at each message. How long a
// stream lasts depends on what it moves: it is ended when its other side keeps it waiting too
// long; see [Tap].
func (p *Path) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
	method := info.FullMethod
	ctx, span := p.begin(stream.Context(), method, nil)
	began := time.Now()
	defer func() {
		if err = p.outcome(ctx, method, recover(), err); p.Observe != nil {
			p.Observe(method, wire.CodeOf(err), time.Since(began))
		}
		err = p.end(span, err)
	}()
	if err := p.Service.checkCluster(ctx); err != nil {
		return err
	}
	paced := newTimedStream(ctx, stream)
	err = p.Guard.Stream(paced, method, func(stream grpc.ServerStream) error {
		if err := p.checkAwaitingArchive(method); err != nil {
			return err
		}
		return p.Limits.Stream(stream, method, func(stream grpc.ServerStream) error { return handler(srv, stream) })
	})
	p.Trail.Ended(ctx, method, paced.first, err)
	return err
}

// begin returns the context of a call, and its span if it has one. req is nil for a stream.
func (p *Path) begin(ctx context.Context, method string, req any) (context.Context, trace.Span) {
	ctx, span := p.Tracer.Serve(ctx, method, req)
	ctx = p.Guard.Identify(ctx, method, p.Forwarded)
	if p.Forwarded {
		ctx = context.WithValue(ctx, forwardedKey{}, true)
	}
	return audit.Source(ctx, method, req), span
}

// end ends the span of a call, and returns its status.
func (p *Path) end(span trace.Span, err error) error {
	if err != nil {
		err = wire.ToStatus(err, p.Service.hint())
	}
	tracing.End(span, err)
	return err
}

// checkCluster refuses a call that names another cluster than this one and the one that it
// continues: the address was another node's when the caller learnt it.
func (s *Service) checkCluster(ctx context.Context) error {
	wanted, b := wire.MeantFor(ctx), s.backend.Load()
	if wanted.IsZero() || b == nil {
		return nil
	}
	info := b.Machine.Info()
	switch own := wire.ClusterID(info.ClusterID); {
	case wanted == own, wanted == wire.ClusterID(info.Continues):
		return nil
	case own.IsZero():
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "call", Key: b.Self, Msg: "this node does not know its cluster yet"}
	}
	return &hawser.Error{
		Code: hawser.CodeWrongCluster, Op: "call", Key: b.Self,
		Msg: fmt.Sprintf("it is meant for cluster %s, this node belongs to cluster %x", wanted, info.ClusterID),
	}
}

// outcome returns what the caller learns of a call that has panicked or returned err.
//
// A call that met the failure of this node is sent to another node. This node stops itself; its
// failure is no defect and no answer to the caller. An error with a code of its own, such as an
// unknown outcome, keeps it.
func (p *Path) outcome(ctx context.Context, method string, panicked any, err error) error {
	if panicked != nil {
		p.Log.ErrorContext(ctx, "call panicked", "method", method, "panic", fmt.Sprint(panicked), "stack", string(debug.Stack()))
		return &hawser.Error{Code: hawser.CodeInternal, Op: method, Msg: "a defect; the node's log has more"}
	}
	if _, stops := errors.AsType[*halt.Error](err); stops && hawser.CodeOf(err) == hawser.CodeInternal {
		return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "this node stops itself; ask another one", Err: err}
	}
	return err
}

// logChange logs a call with which an operator changes members or retention.
func (p *Path) logChange(ctx context.Context, method string, req any, err error) {
	switch r := req.(type) {
	case *hawserv1.PromoteRequest, *hawserv1.RemoveRequest, *hawserv1.TransferLeadershipRequest:
		member := r.(interface{ GetNode() string }).GetNode() // "" leaves the choice to the leader
		p.Log.InfoContext(ctx, "change of members by hand", "method", path.Base(method), "member", member, "code", hawser.CodeOf(err).String())
	case *hawserv1.SetRetentionRequest:
		if !r.GetDryRun() {
			p.Log.InfoContext(ctx, "change of a retention policy", "namespace", r.GetNamespace(), "prefix", r.GetPrefix(),
				"rules", r.GetRules().String(), "code", hawser.CodeOf(err).String())
		}
	}
}
