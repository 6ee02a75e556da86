// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// message is a pointer to a message of a stream.
type message[M any] interface {
	*M
	GetHeader() *hawserv1.Header
}

// opener is a method of a generated gRPC client that opens a server stream.
type opener[Q, M any] = func(context.Context, *Q, ...grpc.CallOption) (grpc.ServerStreamingClient[M], error)

// resume yields the messages of a stream until ctx ends. If the stream ends or breaks, resume
// reopens it with req, on another node if necessary. The caller must therefore keep the stream
// position in req up to date. A permanent error, or an error listed in final, stops the iteration
// and is yielded as the last item.
func resume[Q, M any, P message[M]](ctx context.Context, cl *call, open opener[Q, M], req *Q, final ...error) iter.Seq2[P, error] {
	return func(yield func(P, error) bool) {
		for ctx.Err() == nil {
			var ended error
			for m, err := range follow[Q, M, P](ctx, cl, open, req) {
				if ended = err; err == nil && !yield(m, nil) {
					return
				}
			}
			isFinal := func(err error) bool { return errors.Is(ended, err) }
			if ended != nil && (!isRetryable(ended) || slices.ContainsFunc(final, isFinal)) {
				yield(nil, ended)
				return
			}
			sleepJitter(ctx)
		}
		yield(nil, notStarted(cl.op, cl.key, ctx.Err()))
	}
}

// follow yields the messages of one stream. Until the first message, it retries and times out like
// any other call. After that, only ctx limits it, and any error is yielded as the last item.
func follow[Q, M any, P message[M]](ctx context.Context, cl *call, open opener[Q, M], req *Q) iter.Seq2[P, error] {
	return func(yield func(P, error) bool) {
		var broken error
		left := false
		cl.shape, cl.order = listens, attemptOrder{leader: cl.order.leader}
		err := cl.do(ctx, func(ctx context.Context) (*hawserv1.Header, error) {
			if left { // the client has switched clusters since the previous attempt
				return nil, nil
			}
			stream, err := open(ctx, req)
			if err != nil {
				return nil, err
			}
			m, err := stream.Recv()
			if err != nil {
				return nil, unavailableIfEOF(err)
			}
			header := P(m).GetHeader()
			cl.headerArrived(header)
			cl.listening()
			for err == nil && !left {
				if left = !yield(m, nil); !left {
					m, err = stream.Recv()
				}
			}
			if !errors.Is(err, io.EOF) {
				broken = err
			}
			return header, nil
		})
		if err == nil && broken != nil {
			err = cl.interrupted(ctx, wire.FromStatus(broken))
		}
		if err != nil && !left {
			yield(nil, err)
		}
	}
}

// interrupted returns the error of a stream that cause has ended after its first message. The end of
// a replaced token is temporary, because the next stream has the new token.
func (cl *call) interrupted(ctx context.Context, cause error) error {
	if cl.conn.token.isOutdated(cl.tokenSerial, cause) {
		cause = &hawser.Error{Code: hawser.CodeUnavailable, Msg: "the token with which the stream began has been replaced; repeat the call"}
	}
	return &hawser.Error{Code: hawser.CodeOf(cause), Op: cl.op, Key: cl.key, Msg: "the response was interrupted", Err: joinCause(ctx.Err(), cause)}
}

// sleepJitter sleeps briefly before a stream is reopened, so that a stream that keeps ending
// immediately does not cause a busy loop.
func sleepJitter(ctx context.Context) { async.Sleep(ctx, rand.N(firstBackoff)) }

// unavailableIfEOF converts io.EOF before a stream's first message into an Unavailable error.
func unavailableIfEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return status.Error(codes.Unavailable, "the node sent no response")
	}
	return err
}
