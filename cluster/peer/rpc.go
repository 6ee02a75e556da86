// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/rpc/yield"
)

// Conn returns the internal gRPC client for a node. The client is created on the first call and
// cached until [Port.Drop] or Close. It connects on first use and reconnects with backoff,
// resolving the address each time. It only ever talks to nodeID: if another node answers, calls
// fail with codes.Unavailable and name both IDs. Callers must not close it.
func (p *Port) Conn(nodeID string) (*grpc.ClientConn, error) {
	if err := checkNodeID(nodeID); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		return nil, dialError(hawser.CodeUnavailable, nodeID, "", ErrClosed)
	}
	if cc := p.conns[nodeID]; cc != nil {
		return cc, nil
	}
	var cc *grpc.ClientConn
	cc, err := newClient(func(ctx context.Context) (net.Conn, error) {
		c, err := p.dialNode(ctx, nodeID, kindRPC)
		if err != nil {
			return nil, err
		}
		p.startMonitor(c, peerpb.NewPeerClient(cc)) //nolint:contextcheck // the monitor lasts as long as the connection
		return c, nil
	}, p.callOptions...)
	if err != nil {
		return nil, dialError(hawser.CodeInternal, nodeID, "", err)
	}
	p.conns[nodeID] = cc
	return cc, nil
}

// reconnect resets the connection backoff of a node's gRPC client, because the node is known to be
// reachable again.
func (p *Port) reconnect(nodeID string) {
	p.mu.Lock()
	cc := p.conns[nodeID]
	p.mu.Unlock()
	if cc != nil {
		cc.ResetConnectBackoff()
	}
}

// DialAddress connects to whichever node is at addr, for Promise and Join. If asFounder is set, it
// presents no cluster ID even if this node has one. It returns when the connection is ready or at
// the first failure. Errors match [hawser.ErrUnavailable], [hawser.ErrUnauthenticated] (the secrets
// differ, or addr is not a peer port) or [ErrWrongCluster]. The caller must close the connection.
func (p *Port) DialAddress(ctx context.Context, addr string, asFounder bool) (*grpc.ClientConn, error) {
	ours := p.identity()
	if asFounder {
		ours.ClusterID = [16]byte{}
	}
	var last lastError
	cc, err := newClient(func(ctx context.Context) (net.Conn, error) {
		c, err := p.dial(ctx, dialParams{addr: addr, ours: ours, kind: kindRPC})
		p.secrets.recordRefusal(addr, errors.Is(err, errBadProof))
		if err != nil {
			last.set(err)
			return nil, err
		}
		return c, nil
	})
	if err != nil {
		return nil, dialError(hawser.CodeInvalid, addr, "", err)
	}
	cc.Connect()
	for state := cc.GetState(); state != connectivity.Ready; state = cc.GetState() {
		if state == connectivity.TransientFailure || state == connectivity.Shutdown {
			_ = cc.Close()
			return nil, last.get(addr)
		}
		if !cc.WaitForStateChange(ctx, state) {
			_ = cc.Close()
			return nil, dialError(hawser.CodeUnavailable, addr, "", ctx.Err())
		}
		cc.Connect()
	}
	return cc, nil
}

// lastError holds a client's most recent dial error.
type lastError struct {
	mu  sync.Mutex
	err error
}

func (l *lastError) set(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
}

func (l *lastError) get(addr string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		return dialError(hawser.CodeUnavailable, addr, "the remote side does not serve calls", nil)
	}
	return l.err
}

// newClient returns a lazily connecting client that uses the authenticated connections from dial.
func newClient(dial func(context.Context) (net.Conn, error), more ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///peer", append(more,
		grpc.WithAuthority("peer"),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx) }),
		grpc.WithTransportCredentials(passThrough{}),
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
		grpc.WithStaticStreamWindowSize(wire.ClientStreamWindow),
		grpc.WithStaticConnWindowSize(wire.ClientConnWindow),
		yield.OnRetry(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 3 * time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage), grpc.MaxCallSendMsgSize(MaxMessage)),
	)...)
}

// ServerOptions returns the options that the internal gRPC server needs: credentials that identify
// the caller ([RemoteFrom]), interceptors that restrict a caller without a cluster to Promise and
// Join, and limits.
func (p *Port) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(passThrough{}),
		grpc.ChainUnaryInterceptor(guardUnary),
		grpc.ChainStreamInterceptor(guardStream),
		grpc.MaxRecvMsgSize(MaxMessage),
		grpc.MaxSendMsgSize(MaxMessage),
		grpc.MaxConcurrentStreams(2048),
		grpc.MaxHeaderListSize(64 << 10),
		grpc.ConnectionTimeout(p.timeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	}
}

// passThrough implements gRPC credentials for connections that the port has already authenticated.
// It rejects all other connections.
type passThrough struct{}

var errNotSecured = errors.New("connection did not come through the peer port")

// ClientHandshake implements credentials.TransportCredentials.
func (passThrough) ClientHandshake(_ context.Context, _ string, c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return pass(c)
}

// ServerHandshake implements credentials.TransportCredentials.
func (passThrough) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return pass(c)
}

func pass(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	s, ok := c.(*authConn)
	if !ok {
		return nil, nil, errNotSecured
	}
	return s, authInfo{
		SecurityLevel: credentials.PrivacyAndIntegrity,
		remote:        s.remote,
	}, nil
}

// Info implements credentials.TransportCredentials.
func (passThrough) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: alpn}
}

// Clone implements credentials.TransportCredentials.
func (passThrough) Clone() credentials.TransportCredentials { return passThrough{} }

// OverrideServerName implements credentials.TransportCredentials.
func (passThrough) OverrideServerName(string) error { return nil }

// authInfo carries the remote identity to handlers.
type authInfo struct {
	credentials.CommonAuthInfo
	remote Identity
}

// AuthType implements credentials.AuthInfo.
func (authInfo) AuthType() string { return alpn }

// RemoteFrom returns the caller's identity in a handler of a server created with
// [Port.ServerOptions]. A zero cluster ID means a caller without a cluster, which can reach only
// Promise and Join.
func RemoteFrom(ctx context.Context) (Identity, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return Identity{}, false
	}
	info, ok := p.AuthInfo.(authInfo)
	return info.remote, ok
}

// guard rejects unauthenticated calls, and restricts a caller without a cluster to Promise and
// Join.
func guard(ctx context.Context, method string) error {
	remote, ok := RemoteFrom(ctx)
	switch {
	case !ok:
		return status.Error(codes.Unauthenticated, errNotSecured.Error())
	case remote.HasCluster(), method == peerpb.Peer_Promise_FullMethodName, method == peerpb.Peer_Join_FullMethodName:
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "node %q belongs to no cluster yet and may call only Promise and Join, not %s", remote.NodeID, method)
}

func guardUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := guard(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	return handler(ctx, req)
}

func guardStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if err := guard(stream.Context(), info.FullMethod); err != nil {
		return err
	}
	return handler(srv, stream)
}
