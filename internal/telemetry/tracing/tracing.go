// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tracing links the client and node spans of a call into one OpenTelemetry trace.
//
// The trace context is sent in gRPC metadata, in W3C format. A node creates a span only if the
// caller's trace is sampled. Untraced calls cost one metadata lookup.
package tracing

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// parent is the gRPC metadata key for the trace context.
const parent = "traceparent"

// scope is the instrumentation scope name.
const scope = "github.com/hawserdb/hawser"

// Tracer creates spans for calls. A nil Tracer creates none.
type Tracer struct{ tracer trace.Tracer }

// New returns a Tracer that uses provider, or nil if provider is nil.
func New(provider trace.TracerProvider) *Tracer {
	if provider == nil {
		return nil
	}
	return &Tracer{provider.Tracer(scope)}
}

// Call is a grpc.UnaryClientInterceptor that creates a client span as a child of the caller's span.
func (t *Tracer) Call(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if t == nil || !isRecorded(ctx) {
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	ctx, span := t.start(ctx, method, trace.SpanKindClient)
	defer span.End()
	span.SetAttributes(attribute.String("server.address", conn.Target()))
	setAgent(span, req)
	return recordError(span, invoke(outgoing(ctx), method, req, reply, conn, opts...))
}

// CallStream is a grpc.StreamClientInterceptor. Its span ends when the stream is open.
func (t *Tracer) CallStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if t == nil || !isRecorded(ctx) {
		return open(ctx, desc, conn, method, opts...)
	}
	ctx, span := t.start(ctx, method, trace.SpanKindClient)
	defer span.End()
	span.SetAttributes(attribute.String("server.address", conn.Target()))
	s, err := open(outgoing(ctx), desc, conn, method, opts...)
	return s, recordError(span, err)
}

// Serve starts the server span for an incoming call. The span is nil if the call is not traced. req
// is nil for a stream.
func (t *Tracer) Serve(ctx context.Context, method string, req any) (context.Context, trace.Span) {
	ctx, ok := t.incoming(ctx)
	if !ok {
		return ctx, nil
	}
	ctx, span := t.start(ctx, method, trace.SpanKindServer)
	setAgent(span, req)
	return ctx, span
}

// End ends a span of [Tracer.Serve] with the status of its call.
func End(span trace.Span, err error) {
	if span != nil {
		_ = recordError(span, err) // returns err unchanged
		span.End()
	}
}

func (t *Tracer) start(ctx context.Context, method string, kind trace.SpanKind) (context.Context, trace.Span) {
	name := strings.TrimPrefix(method, "/")
	service, call, _ := strings.Cut(name, "/")
	return t.tracer.Start(ctx, name, trace.WithSpanKind(kind), trace.WithAttributes(
		attribute.String("rpc.system", "grpc"), attribute.String("rpc.service", service), attribute.String("rpc.method", call)))
}

// isRecorded reports whether ctx belongs to a sampled trace.
func isRecorded(ctx context.Context) bool { return trace.SpanContextFromContext(ctx).IsSampled() }

// incoming extracts the trace context of an incoming call, and reports whether the trace is
// sampled.
func (t *Tracer) incoming(ctx context.Context) (context.Context, bool) {
	if t == nil || len(metadata.ValueFromIncomingContext(ctx, parent)) == 0 {
		return ctx, false
	}
	headers, _ := metadata.FromIncomingContext(ctx)
	ctx = propagation.TraceContext{}.Extract(ctx, carrier(headers))
	return ctx, isRecorded(ctx)
}

// outgoing injects ctx's span into its outgoing metadata.
func outgoing(ctx context.Context) context.Context {
	headers, _ := metadata.FromOutgoingContext(ctx)
	if headers == nil {
		headers = metadata.MD{}
	}
	propagation.TraceContext{}.Inject(ctx, carrier(headers))
	return metadata.NewOutgoingContext(ctx, headers)
}

// recordError records err on span and returns it.
func recordError(span trace.Span, err error) error {
	if err != nil {
		s := status.Convert(err)
		span.SetStatus(codes.Error, s.Message())
		span.SetAttributes(attribute.Int("rpc.grpc.status_code", int(s.Code())))
	}
	return err
}

// setAgent adds the request's agent, if any, to the span's attributes.
func setAgent(span trace.Span, req any) {
	if r, ok := req.(interface{ GetAgent() *hawserv1.Agent }); ok && r.GetAgent() != nil {
		span.SetAttributes(attribute.String("hawser.namespace", r.GetAgent().GetNamespace()), attribute.String("hawser.agent", r.GetAgent().GetName()))
	}
}

// carrier adapts gRPC metadata for OpenTelemetry propagators.
type carrier metadata.MD

// Get implements propagation.TextMapCarrier.
func (c carrier) Get(key string) string {
	if values := metadata.MD(c).Get(key); len(values) > 0 {
		return values[0]
	}
	return ""
}

// Set implements propagation.TextMapCarrier.
func (c carrier) Set(key, value string) { metadata.MD(c).Set(key, value) }

// Keys implements propagation.TextMapCarrier.
func (c carrier) Keys() []string {
	keys := make([]string, 0, len(c))
	for key := range c {
		keys = append(keys, key)
	}
	return keys
}

// Stage is a completed phase of a call.
type Stage struct {
	Name  string
	Since time.Time
}

// Stages creates a child span for each stage. Each stage ends when the next begins, and the last
// one at end.
func (t *Tracer) Stages(ctx context.Context, end time.Time, stages ...Stage) {
	if t == nil || !trace.SpanFromContext(ctx).IsRecording() {
		return
	}
	for i, s := range stages {
		until := end
		if i+1 < len(stages) {
			until = stages[i+1].Since
		}
		_, span := t.tracer.Start(ctx, s.Name, trace.WithTimestamp(s.Since))
		span.End(trace.WithTimestamp(until))
	}
}
