// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// localReads lets all reads of one HTTP request share one confirmation by the leader. This node
// answers the reads from its own copy, which includes every write that had finished before the
// request began, and the request's own writes. It is safe for concurrent use.
type localReads struct {
	mu sync.Mutex
	// revision is the revision that the node must have applied before a read. It is guarded by mu.
	revision uint64
}

type localReadsKey struct{}

// withLocalReads asks the leader for its revision, and returns a context whose calls use [localReads].
// If the caller may not read agent, it returns ctx, so that the request's own call names the missing role.
func (s *Server) withLocalReads(ctx context.Context, agent hawser.AgentID) (context.Context, error) {
	_, revision, err := s.client.Heads(ctx, []hawser.AgentID{agent})
	if errors.Is(err, hawser.ErrPermissionDenied) {
		return ctx, nil
	}
	if err != nil {
		return nil, err
	}
	return context.WithValue(ctx, localReadsKey{}, &localReads{revision: uint64(revision)}), nil
}

// prepare makes req local, if it is a read.
func (l *localReads) prepare(req any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wire.MakeStale(req, l.revision)
}

// observe makes later reads include the revision of a response.
func (l *localReads) observe(reply any) {
	response, ok := reply.(interface{ GetHeader() *hawserv1.Header })
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.revision = max(l.revision, response.GetHeader().GetRevision())
}

// readLocally is a client interceptor that applies the [localReads] of a call's context.
func readLocally(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	l, ok := ctx.Value(localReadsKey{}).(*localReads)
	if !ok {
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	l.prepare(req)
	if err := invoke(ctx, method, req, reply, conn, opts...); err != nil {
		return err
	}
	l.observe(reply)
	return nil
}

// streamLocally is the equivalent of readLocally for streaming reads.
func streamLocally(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, opts...)
	if err != nil {
		return nil, err
	}
	if l, ok := ctx.Value(localReadsKey{}).(*localReads); ok {
		return localStream{stream, l}, nil
	}
	return stream, nil
}

type localStream struct {
	grpc.ClientStream
	reads *localReads
}

// SendMsg implements grpc.ClientStream.
func (s localStream) SendMsg(m any) error {
	s.reads.prepare(m)
	return s.ClientStream.SendMsg(m)
}
