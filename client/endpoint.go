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

// endpoint is one address of a node with its connection. All fields but conn,
// address, patience and traffic are guarded by the router's mutex.
type endpoint struct {
	address string
	conn    *grpc.ClientConn
	// index chooses among the addresses of its name.
	index int
	// configured is false for an address that a node told.
	configured bool
	// node is the id of the node that last answered there.
	node string
	// failures counts since the last success; behind says until when the
	// endpoint is tried after the others.
	failures int
	behind   time.Time
	// calls counts attempts under way.
	calls int
	// patience knows how long the endpoint takes to answer.
	patience flowcontrol.Patience
	// line carries short calls together.
	line mux.Line
	traffic
	// met is the number of handshakes, and one, when the node there was last asked which
	// cluster it belongs to; 0 for never.
	met uint64
	// foreign is the other cluster that it belongs to; zero for none.
	foreign wire.ClusterID
	// listeners counts the streams that only listen to the node. heeded ends when the node falls
	// silent; it is nil while nobody asks the node whether it is there.
	listeners int
	heeded    context.Context //nolint:containedctx // it tells many streams at once
	// meeting holds a token while the node is being asked.
	meeting chan struct{}
}

// newEndpoint returns the endpoint at an address, host:port. If the host has several addresses,
// index chooses one. The endpoint connects when it is first used.
func (r *router) newEndpoint(address string, index int) (*endpoint, error) {
	e := &endpoint{address: address, index: index, meeting: make(chan struct{}, 1)}
	e.born = time.Now()
	var own []grpc.DialOption
	if isNamed(address) {
		h := newHost(address, index, func(n int) bool { return r.found(address, n) })
		own = append(own, grpc.WithContextDialer(h.connect))
	}
	var err error
	e.conn, err = r.dial(address, &e.traffic, &e.line, own...)
	return e, err
}

// close closes the connection, and joins what it has started. It may be called more than once.
func (e *endpoint) close() {
	_ = e.conn.Close() // only fails when closed already
	e.line.Wait()
}

// dialFunc makes the connection to an address, notes its traffic, and gives line the short calls.
type dialFunc func(address string, seen *traffic, line *mux.Line, own ...grpc.DialOption) (*grpc.ClientConn, error)

func (e *endpoint) ready() bool { return e.conn.GetState() == connectivity.Ready }

// connect begins to connect in the background, so that the connection is there the next time.
func (e *endpoint) connect() {
	if e.conn.GetState() == connectivity.Idle {
		e.conn.Connect()
	}
}

const (
	firstPenalty = 500 * time.Millisecond
	maxPenalty   = 30 * time.Second
)

// fail puts e behind the others, longer each time.
func (e *endpoint) fail(now time.Time) {
	penalty := min(firstPenalty<<min(e.failures, 10), maxPenalty)
	e.failures++
	e.behind = now.Add(penalty)
}

const (
	// maxMessage is far above what nodes send at a time: states come in parts.
	maxMessage = 16 << 20
	// streamWindow is what a node may send ahead in one stream, connWindow in all of a
	// connection. They are fixed: to find out how much there should be, gRPC pings the node
	// with nearly every answer.
	streamWindow = 4 << 20
	connWindow   = 16 << 20

	reconnectBase  = 50 * time.Millisecond
	reconnectMax   = time.Second
	connectTimeout = 2 * time.Second
	// unackedTimeout closes a connection whose peer acknowledges nothing. The interval
	// of the pings is the shortest that gRPC has.
	unackedTimeout = 5 * time.Second
	pingInterval   = 10 * time.Second
)

// dialer returns the function that makes connections. They are not opened
// before they are needed.
func dialer(cfg Config) dialFunc {
	creds := insecure.NewCredentials()
	if cfg.TLS != nil || cfg.Files.CA != "" {
		creds = newRenewed(cfg)
	}
	options := append([]grpc.DialOption{
		// The client decides what is repeated, not the service config.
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
		own = append(append(own, options...), grpc.WithChainUnaryInterceptor(line.Unary), grpc.WithChainStreamInterceptor(line.Stream)) // behind those of the program
		return grpc.NewClient("passthrough:///"+address, own...)
	}
}
