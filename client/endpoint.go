// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// endpoint is one address of a node, with its connection. All fields except conn, address, patience
// and traffic are guarded by the router's mutex.
type endpoint struct {
	address string
	conn    *grpc.ClientConn
	// index selects one of the addresses to which the host name resolves.
	index int
	// configured is false for an address that a node advertised.
	configured bool
	// node is the id of the node that last responded at this address.
	node string
	// failures counts the failures since the last success. Until the time behind, the endpoint is
	// tried after the others.
	failures     int
	penaltyUntil time.Time
	// calls counts the attempts in flight.
	calls int
	// timeout adapts the attempt timeout to the endpoint's latency.
	timeout flowcontrol.Patience
	// mux multiplexes short calls on one stream.
	mux mux.Line
	traffic
	// verifiedAt is 1 plus the handshake count at the last check of the node's cluster id, or 0 if it was
	// never checked.
	verifiedAt uint64
	// foreign is the node's cluster if that differs from the client's, and otherwise zero.
	foreign wire.ClusterID
	// listeners counts the receive-only streams to the node. heeded is canceled when the node stops
	// responding; it is nil while the node is not being probed.
	listeners int
	probeCtx  context.Context //nolint:containedctx // notifies many streams at once
	// verifySem is a lock that is held while the node's cluster id is being checked.
	verifySem chan struct{}
}

// newEndpoint returns the endpoint at an address, host:port. If the host has several addresses,
// index chooses one. The endpoint connects when it is first used.
func (r *router) newEndpoint(address string, index int) (*endpoint, error) {
	e := &endpoint{address: address, index: index, verifySem: make(chan struct{}, 1)}
	e.created = time.Now()
	var own []grpc.DialOption
	if isNamed(address) {
		h := newHost(address, index, func(n int) bool { return r.addAddresses(address, n) })
		own = append(own, grpc.WithContextDialer(h.connect))
	}
	var err error
	e.conn, err = r.dial(address, &e.traffic, &e.mux, own...)
	return e, err
}

// close closes the connection and waits for its goroutines. It may be called more than once.
func (e *endpoint) close() {
	_ = e.conn.Close() // only fails when closed already
	e.mux.Wait()
}

// dialFunc creates the connection to an address. The connection records its traffic in seen, and
// sends short calls through line.
type dialFunc func(address string, seen *traffic, line *mux.Line, own ...grpc.DialOption) (*grpc.ClientConn, error)

func (e *endpoint) ready() bool { return e.conn.GetState() == connectivity.Ready }

// connect starts connecting in the background, so that the connection is ready for the next call.
func (e *endpoint) connect() {
	if e.conn.GetState() == connectivity.Idle {
		e.conn.Connect()
	}
}

const (
	firstPenalty = 500 * time.Millisecond
	maxPenalty   = 30 * time.Second
)

// penalize deprioritizes e for a period that doubles with each consecutive failure.
func (e *endpoint) penalize(now time.Time) {
	penalty := min(firstPenalty<<min(e.failures, 10), maxPenalty)
	e.failures++
	e.penaltyUntil = now.Add(penalty)
}

const (
	// maxMessage is far larger than any message that a node sends, because states arrive in parts.
	maxMessage = 16 << 20
	// streamWindow and connWindow are the flow control windows of a stream and of a connection.
	// They are fixed because gRPC's dynamic sizing pings the node after nearly every response.
	streamWindow = 4 << 20
	connWindow   = 16 << 20

	reconnectBase  = 50 * time.Millisecond
	reconnectMax   = time.Second
	connectTimeout = 2 * time.Second
	// unackedTimeout is the time after which a connection is closed if its peer acknowledges
	// nothing. pingInterval is the shortest interval that gRPC allows.
	unackedTimeout = 5 * time.Second
	pingInterval   = 10 * time.Second
)

// dialer returns the function that creates connections. Connections are opened on first use.
func dialer(cfg Config) dialFunc {
	creds := insecure.NewCredentials()
	if cfg.TLS != nil || cfg.Files.CA != "" {
		creds = newReloadingCredentials(cfg)
	}
	options := append([]grpc.DialOption{
		// The client decides what to retry, not the service config.
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(maxMessage), grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: unackedTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: reconnectBase, Multiplier: 1.6, Jitter: 0.2, MaxDelay: reconnectMax},
			MinConnectTimeout: connectTimeout,
		}),
	}, cfg.DialOptions...)
	if cfg.Token != "" || cfg.Files.Token != "" {
		options = append(options, grpc.WithPerRPCCredentials(newBearer(cfg)))
	}
	return func(address string, seen *traffic, line *mux.Line, own ...grpc.DialOption) (*grpc.ClientConn, error) {
		own = append(own, grpc.WithTransportCredentials(recordingCredentials{creds, seen}))
		own = append(append(own, options...), grpc.WithChainUnaryInterceptor(line.Unary), grpc.WithChainStreamInterceptor(line.Stream)) // after the program's interceptors
		return grpc.NewClient("passthrough:///"+address, own...)
	}
}
