// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// resendKey is the context key of the full name of a gRPC method whose requests are sent twice.
type resendKey struct{}

// resending returns a context under which each successful request of a method is sent again, as a
// client does after a lost response. Faults rarely hit that moment of a rare call.
func resending(ctx context.Context, method string) context.Context {
	return context.WithValue(ctx, resendKey{}, method)
}

// resendOptions returns the dial options that [resending] requires.
func resendOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(resendUnary)}
}

// resendUnary returns the first response. A request that is executed twice thus leaves a change that no
// operation of the history explains.
func resendUnary(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	err := invoke(ctx, method, req, reply, cc, opts...)
	if first, ok := reply.(proto.Message); ok && err == nil && ctx.Value(resendKey{}) == method {
		_ = invoke(ctx, method, req, proto.Clone(first), cc) // a failure changes nothing
	}
	return err
}
