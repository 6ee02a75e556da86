// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// endpoint is one address of a node, with its connection. All fields except conn, address, timeout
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
	// verifiedAt is the number of the connection on which the client last verified the node's
	// cluster ID. It equals the handshake count at that time plus 1, and is 0 before the first
	// verification.
	verifiedAt uint64
	// foreign is the ID of the node's cluster if that is not the client's cluster, and otherwise
	// zero.
	foreign wire.ClusterID
	// listeners counts the receive-only streams to the node. probeCtx is canceled when the node
	// stops responding; it is nil while the node is not being probed.
	listeners int
	probeCtx  context.Context //nolint:containedctx // one context notifies all streams that the node has stopped responding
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
		grpc.WithStaticStreamWindowSize(wire.ClientStreamWindow),
		grpc.WithStaticConnWindowSize(wire.ClientConnWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: unackedTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: reconnectBase, Multiplier: 1.6, Jitter: 0.2, MaxDelay: reconnectMax},
			MinConnectTimeout: connectTimeout,
		}),
	}, cfg.DialOptions...)
	if cfg.Token != "" || cfg.Files.Token != "" {
		options = append(options, grpc.WithPerRPCCredentials(newBearer(cfg)))
	}
	return func(address string, seen *traffic, line *mux.Client, own ...grpc.DialOption) (*grpc.ClientConn, error) {
		own = append(own, grpc.WithTransportCredentials(recordingCredentials{creds, seen}))
		own = append(append(own, options...), grpc.WithChainUnaryInterceptor(line.Unary), grpc.WithChainStreamInterceptor(line.Stream)) // these interceptors must run after the program's own
		return grpc.NewClient("passthrough:///"+address, own...)
	}
}

// maxAddresses is the maximum number of endpoints for one host name.
const maxAddresses = 8

// host connects an endpoint to one of the addresses of a host name. By itself, gRPC would stay with
// the first address that accepts a connection, even if that node is frozen.
type host struct {
	name, port string
	// index selects one of the addresses to which the host name resolves. Endpoints that share a
	// host name have different indexes.
	index int
	// onResolve is called for each new connection, with the number of addresses to which the name
	// resolved. It reports whether it added endpoints.
	onResolve func(n int) bool
	lookup    func(ctx context.Context, name string) ([]string, error)
	dial      func(ctx context.Context, network, address string) (net.Conn, error)
}

// isNamed reports whether address has a host name that this process resolves itself, rather than
// through a proxy.
func isNamed(address string) bool {
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return false
	}
	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
	return err == nil && proxy == nil
}

// errMoreAddresses ends a connection attempt that has discovered more addresses for its host name.
// The waiting call can then retry on any of the addresses, instead of waiting for this connection.
var errMoreAddresses = errors.New("the name has several addresses, and each is an endpoint from now on")

func newHost(address string, index int, found func(int) bool) *host {
	name, port, _ := net.SplitHostPort(address) // isNamed has already validated the address
	var dialer net.Dialer
	return &host{name: name, port: port, index: index, onResolve: found, lookup: net.DefaultResolver.LookupHost, dial: dialer.DialContext}
}

// connect dials the endpoint's address. A node may have both an IPv4 and an IPv6 address, which
// count as one endpoint. connect tries IPv6 if IPv4 does not connect within half of the timeout.
func (h *host) connect(ctx context.Context, _ string) (net.Conn, error) {
	all, err := h.lookup(ctx, h.name)
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	four, six := families(slices.Compact(all))
	n := max(len(four), len(six))
	if h.onResolve(n) {
		return nil, errMoreAddresses
	}
	if n < 2 {
		return h.dial(ctx, "tcp", net.JoinHostPort(h.name, h.port))
	}
	at := func(family []string) string { return net.JoinHostPort(family[h.index%len(family)], h.port) }
	switch {
	case len(six) == 0:
		return h.dial(ctx, "tcp", at(four))
	case len(four) > 0:
		first, cancel := halfDeadline(ctx)
		defer cancel()
		if conn, err := h.dial(first, "tcp", at(four)); err == nil {
			return conn, nil
		}
	}
	return h.dial(ctx, "tcp", at(six))
}

// halfDeadline returns a context that ends after half of ctx's remaining time.
func halfDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	end, limited := ctx.Deadline()
	if !limited {
		return context.WithTimeout(ctx, connectTimeout/2)
	}
	return context.WithTimeout(ctx, time.Until(end)/2)
}

func families(addresses []string) (four, six []string) {
	for _, a := range addresses {
		if ip, err := netip.ParseAddr(a); err == nil && ip.Unmap().Is4() {
			four = append(four, a)
		} else {
			six = append(six, a)
		}
	}
	return four, six
}

// addAddresses adds endpoints for a name that resolves to n addresses, and reports whether it added any.
func (r *router) addAddresses(address string, n int) (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	have := 0
	for _, e := range r.endpoints {
		if e.configured && e.address == address {
			have++
		}
	}
	for ; have > 0 && have < min(n, maxAddresses) && !r.closed; have++ {
		e, err := r.newEndpoint(address, have)
		if err != nil {
			return more
		}
		e.configured, more = true, true
		r.endpoints = append(r.endpoints, e)
	}
	return more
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
}

// lastReceived returns when bytes last arrived from the node.
func (t *traffic) lastReceived() time.Time { return t.created.Add(time.Duration(t.received.Load())) }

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
		c.seen.received.Store(int64(time.Since(c.seen.created)))
	}
	return n, err //nolint:wrapcheck // gRPC needs the unwrapped error
}
