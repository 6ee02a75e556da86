// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// headerSlot holds the header of the latest response to a call.
type headerSlot = atomic.Pointer[hawserv1.Header]

// headerKey is the context key of a call's *headerSlot.
type headerKey struct{}

// headerOf makes a call and returns its response header, which the client does not fully expose.
// The header is empty if there was no response, or if the connection lacks the options from
// [headerOptions].
func headerOf(ctx context.Context, call func(context.Context) error) (*hawserv1.Header, error) {
	h := new(headerSlot)
	err := call(context.WithValue(ctx, headerKey{}, h))
	if header := h.Load(); header != nil {
		return header, err
	}
	return &hawserv1.Header{}, err
}

// revisionOf makes a call and returns the revision of its response, which the client does not
// expose. It returns 0 after an error.
func revisionOf(ctx context.Context, call func(context.Context) error) (hawser.Revision, error) {
	h, err := headerOf(ctx, call)
	if err != nil {
		return 0, err
	}
	return hawser.Revision(h.GetRevision()), nil
}

// headerOptions returns the dial options that headerOf requires.
func headerOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(headerUnary), grpc.WithChainStreamInterceptor(headerStream)}
}

// storeHeader stores the header of a response for headerOf.
func storeHeader(ctx context.Context, reply any) {
	h, asked := ctx.Value(headerKey{}).(*headerSlot)
	if answer, ok := reply.(interface{ GetHeader() *hawserv1.Header }); ok && asked && answer.GetHeader() != nil {
		h.Store(answer.GetHeader())
	}
}

func headerUnary(
	ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	err := invoke(ctx, method, req, reply, cc, opts...)
	if err == nil {
		storeHeader(ctx, reply)
	}
	return err
}

func headerStream(
	ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, stream grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	s, err := stream(ctx, desc, cc, method, opts...)
	if err != nil {
		return nil, err
	}
	return headerCapturingStream{s}, nil
}

// headerCapturingStream is a stream that stores the headers of its responses.
type headerCapturingStream struct{ grpc.ClientStream }

// RecvMsg implements grpc.ClientStream.
func (s headerCapturingStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err == nil {
		storeHeader(s.Context(), m)
	}
	return err
}
