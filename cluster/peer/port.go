// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/internal/telemetry/loglimit"
)

// Port is a node's peer port. Its methods may be called from any goroutine.
type Port struct {
	listener  net.Listener
	secrets   *keyring
	identity  func() Identity
	allowRaft func(string) bool
	succeeds  func([16]byte) bool
	succeeded func(Identity)
	resolve   func(string) (string, bool)
	fallback  func(string) string
	lookup    func(ctx context.Context, network, host string) ([]netip.Addr, error)
	dialTCP   func(ctx context.Context, network, address string) (net.Conn, error)
	log       *slog.Logger
	failures  *loglimit.Limiter
	timeout   time.Duration

	server, client *tls.Config
	handshakes     *handshakeLimiter
	open           registry
	// done is closed by Close.
	done chan struct{}

	rpc *connQueue
	// callOptions are the dial options for clients of other members.
	callOptions []grpc.DialOption

	mu    sync.Mutex // guards the fields below
	raft  *RaftStreams
	conns map[string]*grpc.ClientConn
	// held contains the inbound liveness connections, oldest first.
	held []*authConn
	// spares holds the Raft streams that Prepare has opened, oldest first.
	spares []*spare
}

// Open starts serving the listener. The error matches [hawser.ErrInvalid] if the configuration is
// invalid.
func Open(cfg Config) (*Port, error) {
	fail := func(err error) (*Port, error) {
		_ = cfg.Listener.Close()
		return nil, err
	}
	if err := cfg.validate(); err != nil {
		return fail(err)
	}
	server, client, err := tlsConfigs()
	if err != nil {
		return fail(err)
	}
	p := &Port{
		listener: cfg.Listener, secrets: &keyring{},
		callOptions: cfg.CallOptions,
		identity:    cfg.Identity, allowRaft: cfg.AllowRaft, succeeds: cfg.Succeeds, succeeded: cfg.OnSucceeded,
		resolve: cfg.Resolve, fallback: cfg.Fallback, lookup: cfg.Lookup, dialTCP: cfg.Dial,
		log: cfg.Logger, failures: loglimit.New(1, time.Second),
		timeout: cfg.handshakeTimeout, server: server, client: client,
		handshakes: newHandshakeLimiter(cfg.maxHandshakes),
		done:       make(chan struct{}),
		rpc:        newConnQueue(cfg.Listener.Addr(), nil),
		conns:      map[string]*grpc.ClientConn{},
	}
	p.secrets.set(cfg.Secret, cfg.OtherSecret)
	p.open.begin()
	go p.accept()
	return p, nil
}

// Addr returns the address of the listener.
func (p *Port) Addr() net.Addr { return p.listener.Addr() }

// RPC returns the listener for the internal gRPC server, which must be created with
// [Port.ServerOptions]. Every call returns the same listener. Connections that arrive before the
// server accepts them wait in a short queue.
func (p *Port) RPC() net.Listener { return p.rpc }

// Drop closes every connection to and from a node. It also closes the client that [Port.Conn]
// returned for the node, which must no longer be used. To keep Raft streams from reconnecting,
// AllowRaft must reject the node before the call.
func (p *Port) Drop(nodeID string) {
	if nodeID == "" {
		return
	}
	p.secrets.forget(nodeID)
	p.mu.Lock()
	cc := p.conns[nodeID]
	delete(p.conns, nodeID)
	p.mu.Unlock()
	if cc != nil {
		_ = cc.Close()
	}
	p.open.abort(func(e *entry) bool { return e.nodeID == nodeID })
}

// Close closes the listener, every connection, inbound and outbound, and the
// clients that [Port.Conn] returned, and waits for the goroutines and dials
// of the port. Stop the gRPC server first to let its calls end; Close does
// not wait for them. Close may be called more than once.
func (p *Port) Close() error {
	if !p.open.close() {
		p.open.running.Wait()
		return nil
	}
	close(p.done)
	err := p.listener.Close()
	p.mu.Lock()
	raft, conns := p.raft, p.conns
	p.raft, p.conns = nil, nil
	p.mu.Unlock()
	_ = p.rpc.Close()
	if raft != nil {
		_ = raft.Close()
	}
	p.open.abort(func(*entry) bool { return true })
	for _, cc := range conns {
		_ = cc.Close()
	}
	p.open.running.Wait()
	return err
}

// registry tracks the connections and pending dials that Close and Drop must abort. The zero value
// is ready to use.
type registry struct {
	mu      sync.Mutex
	closed  bool
	entries map[*entry]struct{}
	// running counts the goroutines and dials that Close waits for.
	running sync.WaitGroup
}

// entry is a connection or operation that can be aborted.
type entry struct {
	nodeID string
	kind   kind
	// secret is the cluster secret that authenticated the connection. It is nil if the registry
	// entry is not a connection.
	secret []byte
	// conn is nil if the registry entry is not a connection.
	conn *bufferedConn
	// abort stops the entry without blocking. It may be called from any goroutine.
	abort func()
}

// add registers e, unless the registry is closed or holds limit entries.
func (r *registry) add(e *entry, limit int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || len(r.entries) >= limit {
		return false
	}
	if r.entries == nil {
		r.entries = map[*entry]struct{}{}
	}
	r.entries[e] = struct{}{}
	return true
}

// remove unregisters e.
func (r *registry) remove(e *entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.entries, e)
}

// begin registers work that Close waits for, and done marks it finished. begin returns false once
// the registry is closed.
func (r *registry) begin() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	r.running.Add(1)
	return true
}

func (r *registry) done() { r.running.Done() }

// abort aborts every entry that match selects.
func (r *registry) abort(match func(*entry) bool) {
	for _, e := range r.matching(match) {
		e.abort()
	}
}

func (r *registry) matching(match func(*entry) bool) []*entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []*entry
	for e := range r.entries {
		if match(e) {
			found = append(found, e)
		}
	}
	return found
}

// close makes the registry reject new connections, dials and goroutines. It reports whether the
// registry was open.
func (r *registry) close() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.closed
	r.closed = true
	return !was
}
