// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// RPCClient implements [Dialer]. It opens one connection per call, by address, because the nodes
// may not belong to a cluster yet.
type RPCClient struct{ Port *peer.Port }

// Promise implements [Dialer].
func (c RPCClient) Promise(ctx context.Context, addr string, req *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	return callAddress(ctx, c.Port, addr, func(client peerpb.PeerClient) (*peerpb.PromiseResponse, error) { return client.Promise(ctx, req) })
}

// Join implements [Dialer].
func (c RPCClient) Join(ctx context.Context, addr string, req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return callAddress(ctx, c.Port, addr, func(client peerpb.PeerClient) (*peerpb.JoinResponse, error) { return client.Join(ctx, req) })
}

func callAddress[Resp any](ctx context.Context, port *peer.Port, addr string, call func(peerpb.PeerClient) (*Resp, error)) (*Resp, error) {
	conn, err := port.DialAddress(ctx, addr, true)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	resp, err := call(peerpb.NewPeerClient(conn))
	return resp, wire.FromStatus(err)
}

// RPCServer handles the bootstrap and join calls of other nodes. All fields are required.
type RPCServer struct {
	Bootstrapper *Bootstrapper
	JoinHandler  *JoinHandler
	// Halt stops this node if it fails to process a promise.
	Halt halt.Func
}

// Promise implements peerpb.PeerServer.
func (s RPCServer) Promise(ctx context.Context, req *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	resp, err := s.Bootstrapper.Grant(ctx, req, peer.CallerID(ctx))
	if err != nil {
		s.Halt(err)
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "promise", Err: err}
	}
	return resp, nil
}

// Join implements peerpb.PeerServer. It must not be called until this node belongs to a cluster.
func (s RPCServer) Join(ctx context.Context, req *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return s.JoinHandler.Handle(ctx, req, peer.CallerID(ctx))
}
