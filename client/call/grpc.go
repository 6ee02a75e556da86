// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
)

// UnaryInterceptor makes the unary calls of a gRPC client calls of this policy; their
// target is the connection's. Transient are ABORTED, and whatever comes before there is a
// connection; unknown are UNAVAILABLE and RESOURCE_EXHAUSTED otherwise, because they also
// come when a connection breaks or an answer is too large after the call was carried out,
// and DEADLINE_EXCEEDED, UNKNOWN, INTERNAL and DATA_LOSS; all others are permanent. Those of
// methods that idempotent says may happen twice are tried again when it is unknown; nil
// says so of none. Nothing is hedged. RetryInfo and the trailer grpc-retry-pushback-ms set the pause.
//
// An error is an *[Error], and keeps its status: status.Code tells that of the last
// attempt. When there was none, or the caller's context has ended, it is CANCELED or
// DEADLINE_EXCEEDED of the context, else UNAVAILABLE.
func (p *Policy) UnaryInterceptor(idempotent func(method string) bool) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoker grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		target := "grpc"
		if conn != nil {
			target = conn.Target()
		}
		_, err := Do(ctx, p, target, func(ctx context.Context) (struct{}, error) {
			var at peer.Peer
			var trailer metadata.MD
			err := invoker(ctx, method, req, reply, conn, append(slices.Clip(opts), grpc.Peer(&at), grpc.Trailer(&trailer))...)
			if err != nil {
				after, _ := retryafter.Parse(http.Header(trailer), time.Now())
				err = &classed{error: err, class: classOf(err, at.Addr != nil), after: after}
			}
			return struct{}{}, err
		}, func(o *options) { o.twice, o.alone = idempotent != nil && idempotent(method), true })
		if failed, ok := errors.AsType[*Error](err); ok {
			return &statusError{failed}
		}
		return err
	}
}

// statusError is an error of which gRPC can tell the status.
type statusError struct{ failed *Error }

// Error implements error.
func (e *statusError) Error() string { return e.failed.Error() }

// Unwrap returns the call's error.
func (e *statusError) Unwrap() error { return e.failed }

// GRPCStatus implements what the package status asks for.
func (e *statusError) GRPCStatus() *status.Status {
	switch {
	case errors.Is(e.failed.Reason, context.DeadlineExceeded):
		return status.New(codes.DeadlineExceeded, e.Error())
	case errors.Is(e.failed.Reason, context.Canceled):
		return status.New(codes.Canceled, e.Error())
	case e.failed.Err == nil:
		return status.New(codes.Unavailable, e.Error())
	}
	return status.Convert(e.failed.Err)
}

// classOf returns the class of an error; sent is that the call has had a connection.
func classOf(err error, sent bool) Class {
	switch status.Code(err) {
	case codes.Aborted:
		return ClassTransient
	case codes.Unavailable:
		if !sent {
			return ClassTransient
		}
		return ClassUnknown
	case codes.DeadlineExceeded, codes.Unknown, codes.Internal, codes.DataLoss, codes.ResourceExhausted:
		return ClassUnknown
	case codes.OK, codes.Canceled, codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.PermissionDenied,
		codes.FailedPrecondition, codes.OutOfRange, codes.Unimplemented, codes.Unauthenticated:
	}
	return ClassPermanent
}
