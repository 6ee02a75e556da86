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

// UnaryInterceptor returns a gRPC client interceptor that applies the policy to unary calls. The
// target is the connection's target. Errors are classified as follows:
//   - Transient: ABORTED, and errors that occur before a connection exists.
//   - Unknown: DEADLINE_EXCEEDED, UNKNOWN, INTERNAL, DATA_LOSS, and otherwise UNAVAILABLE and
//     RESOURCE_EXHAUSTED. The last two also occur after the call was executed, if the connection
//     breaks or the response is too large.
//   - Permanent: all other codes.
//
// An unknown error is retried only if idempotent is not nil and returns true for the method. Calls
// are never hedged. RetryInfo and the trailer grpc-retry-pushback-ms set the retry delay.
//
// Every error wraps an *[Error], and status.Code returns the code of the last attempt. If the
// caller's context ended, the code is CANCELED or DEADLINE_EXCEEDED. Otherwise, if there was no
// attempt, it is UNAVAILABLE.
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
				err = &classifiedError{error: err, class: classOf(err, at.Addr != nil), after: after}
			}
			return struct{}{}, err
		}, func(o *options) { o.idempotent, o.noHedge = idempotent != nil && idempotent(method), true })
		if failed, ok := errors.AsType[*Error](err); ok {
			return &statusError{failed}
		}
		return err
	}
}

// statusError is an error that has a gRPC status.
type statusError struct{ failed *Error }

// Error implements error.
func (e *statusError) Error() string { return e.failed.Error() }

// Unwrap returns the call's error.
func (e *statusError) Unwrap() error { return e.failed }

// GRPCStatus returns the error's status, for use by package status.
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

// classOf returns the class of a gRPC error. sent is true if the call had a connection.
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
