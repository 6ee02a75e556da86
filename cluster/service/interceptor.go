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
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/ratelimit"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// Interceptor intercepts every call between a port and its handler, including calls that are multiplexed
// on a stream. It performs these steps in order:
//
//  1. join the caller's trace, and identify the caller
//  2. reject a call for another cluster, and set a default deadline
//  3. check the access rules, and then the caller's rate limits
//  4. run the handler, and recover from a panic
//  5. charge the response to the limits, and remove data that the caller may not see
//  6. update the audit log, metrics and log, and convert the error to a status
type Interceptor struct {
	Service *Service
	Guard   *authz.Guard
	Log     *slog.Logger
	// Tracer records the spans of traced calls. It may be nil.
	Tracer *tracing.Tracer
	// Forwarded is set for the interceptor of the peer port. A call on that port is handled locally
	// or rejected, and never forwarded again. The forwarding node has already logged and counted
	// the call, so the fields below are zero, except Limits; see [ratelimit.Limiter.Forwarded].
	Forwarded bool

	Limits *ratelimit.Limiter
	Audit  *audit.Collector
	// Observe is called for every finished call.
	Observe func(method string, code hawser.Code, took time.Duration)
	// AwaitArchive rejects application calls until an archive has been restored.
	AwaitArchive bool
}

type forwardedKey struct{}

func isForwarded(ctx context.Context) bool { return ctx.Value(forwardedKey{}) != nil }

// Unary is a grpc.UnaryServerInterceptor. If a handler returns neither a response nor an error, the
// client repeats the call without multiplexing (see package mux), and only that second call is
// counted.
func (p *Interceptor) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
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
		p.Audit.Ended(ctx, method, req, err)
	}
	return resp, err
}

// handle runs the handler if the call is within its limits.
func (p *Interceptor) handle(ctx context.Context, method string, req any, handler grpc.UnaryHandler) (any, error) {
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

// Stream is a grpc.StreamServerInterceptor. Access rules and limits apply to each message. A stream
// has no fixed deadline, but ends if its other side stalls for too long; see [Tap].
func (p *Interceptor) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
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
	p.Audit.Ended(ctx, method, paced.first, err)
	return err
}

// begin returns the context of a call, and its span if it has one. req is nil for a stream.
func (p *Interceptor) begin(ctx context.Context, method string, req any) (context.Context, trace.Span) {
	ctx, span := p.Tracer.Serve(ctx, method, req)
	ctx = p.Guard.Identify(ctx, method, p.Forwarded)
	if p.Forwarded {
		ctx = context.WithValue(ctx, forwardedKey{}, true)
	}
	return audit.Source(ctx, method, req), span
}

// end ends the call's span, and converts err to a gRPC status.
func (p *Interceptor) end(span trace.Span, err error) error {
	if err != nil {
		err = wire.ToStatus(err, p.Service.hint())
	}
	tracing.End(span, err)
	return err
}

// checkCluster rejects a call that is addressed to another cluster, which happens if the caller's
// address for a node is outdated. It accepts a call that is addressed to a cluster that this
// cluster has replaced.
func (s *Service) checkCluster(ctx context.Context) error {
	wanted, b := wire.TargetCluster(ctx), s.backend.Load()
	if wanted.IsZero() || b == nil {
		return nil
	}
	info := b.Machine.Info()
	switch own := wire.ClusterID(info.ClusterID); {
	case wanted == own, wanted == wire.ClusterID(info.Continues):
		return nil
	case own.IsZero():
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "call", Key: b.Self, Msg: "this node does not know its cluster id yet"}
	}
	return hawser.Errorf(hawser.CodeWrongCluster, "call", b.Self, "the request is for cluster %s, but this node belongs to cluster %x", wanted, info.ClusterID)
}

// outcome returns the error to report for a call that panicked or returned err.
//
// If a call hits a fatal error of this node, the caller is sent to another node, because this node
// is shutting down and the error is not about the call. An error with its own code, such as an
// unknown outcome, keeps that code.
func (p *Interceptor) outcome(ctx context.Context, method string, panicked any, err error) error {
	if panicked != nil {
		p.Log.ErrorContext(ctx, "call panicked", "method", method, "panic", fmt.Sprint(panicked), "stack", string(debug.Stack()))
		return &hawser.Error{Code: hawser.CodeInternal, Op: method, Msg: "this is a bug; see the node's log for details"}
	}
	if _, stops := errors.AsType[*halt.Error](err); stops && hawser.CodeOf(err) == hawser.CodeInternal {
		return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "this node is stopping because of a fault; try another node", Err: err}
	}
	return err
}

// logChange logs an operator's change of membership or retention.
func (p *Interceptor) logChange(ctx context.Context, method string, req any, err error) {
	switch r := req.(type) {
	case *hawserv1.PromoteRequest, *hawserv1.RemoveRequest, *hawserv1.TransferLeadershipRequest:
		member := r.(interface{ GetNode() string }).GetNode() // an empty name lets the leader choose the node
		p.Log.InfoContext(ctx, "manual membership change", "method", path.Base(method), "member", member, "code", hawser.CodeOf(err).String())
	case *hawserv1.SetRetentionRequest:
		if !r.GetDryRun() {
			p.Log.InfoContext(ctx, "retention policy change", "namespace", r.GetNamespace(), "prefix", r.GetPrefix(),
				"rules", r.GetRules().String(), "code", hawser.CodeOf(err).String())
		}
	}
}

// checkAwaitingArchive rejects application calls while a new cluster waits for an archive. An
// application that started before the restore would find no agents and start from scratch, and the
// restore would then fail because the cluster is in use. After the first write, it rejects nothing.
func (p *Interceptor) checkAwaitingArchive(method string) error {
	if !p.AwaitArchive {
		return nil
	}
	b := p.Service.backend.Load()
	if b == nil || b.Machine.Info().Revision != 0 {
		return nil
	}
	for _, served := range []string{
		hawserv1.Cluster_ServiceDesc.ServiceName, hawserv1.Archive_ServiceDesc.ServiceName, hawserv1.Access_ServiceDesc.ServiceName,
		grpc_health_v1.Health_ServiceDesc.ServiceName,
	} {
		if strings.HasPrefix(method, "/"+served+"/") {
			return nil
		}
	}
	return &hawser.Error{
		Code: hawser.CodeUnavailable, Op: "call", Key: b.Self, Reason: hawser.ReasonAwaitsArchive,
		Msg: "this new cluster waits for its archive: run \"hawser snapshot restore FILE\", or restart the nodes without --await-archive",
	}
}
