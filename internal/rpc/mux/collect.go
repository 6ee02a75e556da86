// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mux

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

const (
	// MaxAnswer is the maximum size of a multiplexed restore response.
	MaxAnswer = maxRequest
	// maxHeld limits the total bytes of responses that wait to be sent. Above it, restores fall
	// back to direct calls, where a slow client delays only itself.
	maxHeld = 64 << 20
)

var errTooLarge = status.New(codes.OutOfRange, "the answer is too long for this stream: call alone")

// streamHandlers adapts server-streaming methods to return a single message.
//
// A restore returns all its messages merged into one, since most states are small. If the node
// finds that the state is large, it asks the client to make a direct call.
//
// A transaction returns its first message, which usually contains the decision. If that message
// only reports that the transaction has begun, the client makes a direct call for the rest.
var streamHandlers = map[string]grpc.MethodHandler{
	hawserv1.State_Restore_FullMethodName:         collect(hawserv1.State_Restore_FullMethodName, false, hawserv1.StateServer.Restore),
	hawserv1.Transactions_Transact_FullMethodName: collect(hawserv1.Transactions_Transact_FullMethodName, true, hawserv1.TransactionsServer.Transact),
}

// collect wraps the streaming handler serve as a unary handler. If the client must repeat the call
// directly, the interceptor sees neither a response nor an error.
func collect[S, Q, A any](method string, onlyFirst bool, serve func(S, *Q, grpc.ServerStreamingServer[A]) error) grpc.MethodHandler {
	return func(service any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		r := new(Q)
		if err := decode(r); err != nil {
			return nil, err
		}
		resp, err := intercept(ctx, r, &grpc.UnaryServerInfo{Server: service, FullMethod: method}, func(ctx context.Context, _ any) (any, error) {
			out := &collector{ctx: ctx}
			if onlyFirst {
				out.ctx, out.end = context.WithCancel(ctx)
				defer out.end()
			}
			err := serve(service.(S), r, &grpc.GenericServerStream[Q, A]{ServerStream: out}) // it was registered as an S
			switch {
			case out.size > MaxAnswer:
				return nil, nil //nolint:nilnil // as documented
			case out.whole == nil:
				return new(A), err
			case onlyFirst:
				return out.whole, nil
			}
			return out.whole, err
		})
		if err == nil && resp == nil {
			return nil, errTooLarge.Err()
		}
		return resp, err
	}
}

// collector is a server stream that merges the sent messages into one.
type collector struct {
	grpc.ServerStream
	ctx context.Context //nolint:containedctx // grpc.ServerStream requires it
	// end is set if the stream ends with its first message.
	end   context.CancelFunc
	whole proto.Message
	size  int
}

// Context implements grpc.ServerStream.
func (c *collector) Context() context.Context { return c.ctx }

// SendMsg implements grpc.ServerStream.
func (c *collector) SendMsg(message any) error {
	m := message.(proto.Message) // every response is a proto.Message
	switch {
	case c.end != nil && c.whole != nil:
		return status.FromContextError(c.ctx.Err()).Err()
	case c.end != nil:
		c.end()
	default:
		if c.size += proto.Size(m); c.size > MaxAnswer {
			return errTooLarge.Err()
		}
	}
	if c.whole == nil {
		c.whole = m
	} else {
		proto.Merge(c.whole, m)
	}
	return nil
}
