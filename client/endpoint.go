// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// endpoint is one address of a node, with its connection. All fields except conn, address, timeout,
// traffic, monitor and isSupported are guarded by the router's mutex.
type endpoint struct {
	address string
	conn    *grpc.ClientConn
	// index selects one of the addresses to which the host name resolves.
	index int
	// configured is false for an address that a node advertised.
	configured bool
	// node is the id of the node that last responded at this address.
	node string
	// failures counts the failures since the last success. Until penaltyUntil, the endpoint is
	// tried after the others.
	failures     int
	penaltyUntil time.Time
	// stuckUntil is set if the node has not responded, or has let an attempt time out as the leader.
	// Until then it is tried after penalized endpoints too, because those forward to the same
	// leader, and learn of a new one sooner. A call that a leader has served clears the field.
	stuckUntil time.Time
	// calls counts the attempts in flight.
	calls int
	// timeout adapts the attempt timeout to the endpoint's latency.
	timeout flowcontrol.AdaptiveTimeout
	// mux multiplexes short calls on one stream.
	mux mux.Client
	traffic
	monitor
	// verifiedAt is the number of the connection on which the client last verified the node's
	// cluster ID. It equals the handshake count at that time plus 1, and is 0 before the first
	// verification.
	verifiedAt uint64
	// foreign is the ID of the node's cluster if that is not the client's cluster, and otherwise
	// zero.
	foreign wire.ClusterID
	// silentCtx is canceled by silence when the node stops responding. Both are nil until a
	// receive-only stream needs them.
	silentCtx context.Context //nolint:containedctx // one context notifies all streams that the node has stopped responding
	silence   context.CancelFunc
	// isSupported is set once the node has reported a release that the client works with.
	isSupported atomic.Bool
	// verifySem is a lock that is held while the node's cluster id is being checked.
	verifySem chan struct{}
}

// newEndpoint returns the endpoint at an address, host:port. If the host has several addresses,
// index chooses one. The endpoint connects when it is first used.
func (r *router) newEndpoint(address string, index int) (*endpoint, error) {
	e := &endpoint{address: address, index: index, verifySem: make(chan struct{}, 1)}
	e.created = time.Now()
	e.wake = make(chan struct{}, 1)
	e.replaced, e.markReplaced = context.WithCancel(context.Background())
	var own []grpc.DialOption
	if isNamed(address) {
		h := newHost(address, index, r.names, func(n int) bool { return r.addAddresses(address, n) })
		own = append(own, grpc.WithContextDialer(h.connect))
	}
	var err error
	e.conn, err = r.dial(address, &e.traffic, &e.mux, own...)
	return e, err
}

// close closes the connection and waits for its goroutines. It may be called more than once.
func (e *endpoint) close() {
	_ = e.conn.Close() // Close fails only if the connection is already closed
	e.mux.Wait()
}

// dialFunc creates a gRPC connection to an address. The connection records its traffic in seen. It
// multiplexes short calls over the mux client that is passed as line.
type dialFunc func(address string, seen *traffic, line *mux.Client, own ...grpc.DialOption) (*grpc.ClientConn, error)

func (e *endpoint) ready() bool { return e.conn.GetState() == connectivity.Ready }

// connect starts connecting in the background, so that the connection is ready for the next call.
func (e *endpoint) connect() {
	if e.conn.GetState() == connectivity.Idle {
		e.conn.Connect()
	}
}

// awaitConnection waits while e connects. It fails once the node has sent nothing for connectWait,
// so that an unreachable node does not delay every call. The connection attempt itself continues.
func (e *endpoint) awaitConnection(ctx context.Context) error {
	e.connect()
	if !e.isConnecting() {
		return nil
	}
	if e.connecting.Load() <= e.received.Load() {
		e.connecting.Store(int64(time.Since(e.created)) + 1)
	}
	began := e.created.Add(time.Duration(e.connecting.Load() - 1))
	waiting, cancel := context.WithDeadline(ctx, began.Add(connectWait))
	defer cancel()
	if e.conn.WaitForStateChange(waiting, connectivity.Idle) && e.conn.WaitForStateChange(waiting, connectivity.Connecting) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return status.Errorf(status.FromContextError(err).Code(), "%v while connecting to %s", err, e.address)
	}
	return status.Errorf(codes.Unavailable, "still connecting to %s: the node or the name server does not respond", e.address)
}

func (e *endpoint) isConnecting() bool {
	state := e.conn.GetState()
	return state == connectivity.Idle || state == connectivity.Connecting
}

const (
	firstPenalty = 500 * time.Millisecond
	maxPenalty   = 30 * time.Second
	// stuckFor covers an election. It must end, because the other endpoints may have no leader.
	stuckFor = 5 * time.Second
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

	reconnectBase = 50 * time.Millisecond
	reconnectMax  = time.Second
	// connectTimeout limits a connection attempt, including its lookup. Calls wait only connectWait
	// for the attempt.
	connectTimeout = 20 * time.Second
	connectWait    = 2 * time.Second
	// unackedTimeout is the time after which a connection is closed if its peer acknowledges
	// nothing. pingInterval is the shortest interval that gRPC allows.
	unackedTimeout = 5 * time.Second
	pingInterval   = 10 * time.Second
)

// dialer returns the function that creates connections. Connections are opened on first use.
func dialer(cfg Config, token *bearer) dialFunc {
	creds := insecure.NewCredentials()
	if cfg.TLS != nil || cfg.Files.CA != "" {
		creds = newReloadingCredentials(cfg)
	}
	options := append([]grpc.DialOption{
		// The client decides what to retry, not the service config.
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(maxMessage), grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithStaticStreamWindowSize(wire.ClientStreamWindow),
		grpc.WithStaticConnWindowSize(wire.ClientConnWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: unackedTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: reconnectBase, Multiplier: 1.6, Jitter: 0.2, MaxDelay: reconnectMax},
			MinConnectTimeout: connectTimeout,
		}),
	}, cfg.DialOptions...)
	if cfg.Token != "" || cfg.Files.Token != "" {
		options = append(options, grpc.WithPerRPCCredentials(token))
	}
	return func(address string, seen *traffic, line *mux.Client, own ...grpc.DialOption) (*grpc.ClientConn, error) {
		line.Credentials = token.serial
		own = append(own, grpc.WithTransportCredentials(recordingCredentials{creds, seen}))
		own = append(append(own, options...), grpc.WithChainUnaryInterceptor(line.Unary), grpc.WithChainStreamInterceptor(line.Stream)) // these interceptors must run after the program's own
		return grpc.NewClient("passthrough:///"+address, own...)
	}
}

// traffic records when an endpoint has connected and when its node last sent bytes. It is safe for concurrent use.
type traffic struct {
	created time.Time
	// handshakes counts the connections. After each new connection, the client checks the node's
	// cluster id again.
	handshakes atomic.Uint64
	// received is the time at which bytes last arrived, as an offset from created. Any received
	// bytes show that a slow connection is alive.
	received atomic.Int64
	// progressed is like received, but does not change while isProbing is set. A prompt response to
	// a probe shows that the connection works, not that a transfer makes progress.
	progressed atomic.Int64
	isProbing  atomic.Bool
	// reads counts the arrivals of bytes.
	reads atomic.Uint64
	// unanswered is set if no bytes have arrived since the latest attempt began.
	unanswered atomic.Bool
	// connecting is the time at which a call first waited for the latest connection, as an offset
	// from created, plus 1 ns.
	connecting atomic.Int64
}

// lastReceived returns when bytes last arrived from the node.
func (t *traffic) lastReceived() time.Time { return t.created.Add(time.Duration(t.received.Load())) }

// lastProgress returns when bytes last arrived that may belong to a transfer.
func (t *traffic) lastProgress() time.Time { return t.created.Add(time.Duration(t.progressed.Load())) }

// recordRead records that bytes have arrived.
func (t *traffic) recordRead() {
	now := int64(time.Since(t.created))
	t.received.Store(now)
	if !t.isProbing.Load() {
		t.progressed.Store(now)
	}
	t.reads.Add(1)
	t.unanswered.Store(false)
}

// recordingCredentials wraps transport credentials to record the traffic. gRPC passes every new
// connection through them, also a connection without TLS or from the program's own dialer.
type recordingCredentials struct {
	credentials.TransportCredentials
	seen *traffic
}

// ClientHandshake implements credentials.TransportCredentials.
func (c recordingCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c.seen.handshakes.Add(1)
	return c.TransportCredentials.ClientHandshake(ctx, authority, recordingConn{conn, c.seen}) //nolint:wrapcheck // gRPC needs the unwrapped error
}

// Clone implements credentials.TransportCredentials.
func (c recordingCredentials) Clone() credentials.TransportCredentials {
	return recordingCredentials{c.TransportCredentials.Clone(), c.seen}
}

// recordingConn records when bytes arrive on a connection.
type recordingConn struct {
	net.Conn
	seen *traffic
}

// Read implements net.Conn.
func (c recordingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.seen.recordRead()
	}
	return n, err //nolint:wrapcheck // gRPC needs the unwrapped error
}
