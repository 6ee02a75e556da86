// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
)

// These constants are the limits of a peer port.
const (
	// defaultHandshakeTimeout limits a whole handshake, on either side.
	defaultHandshakeTimeout = 5 * time.Second
	// defaultMaxHandshakes limits concurrent inbound handshakes.
	defaultMaxHandshakes = 64
	// MaxMessage is the maximum size in bytes of an internal gRPC message. Larger data is streamed.
	MaxMessage = 1 << 20

	// maxConnections limits the open and opening connections in both directions.
	maxConnections = 4096
	// maxWaiting limits the authenticated connections that wait for Raft or gRPC to accept them.
	// Further ones are rejected.
	maxWaiting = 128
)

// Config configures a [Port]. Listener, Secret, Identity and Logger are required.
type Config struct {
	// Listener accepts the connections. Open takes ownership of it, even if Open fails.
	Listener net.Listener
	// Secret is the cluster secret, at least 32 bytes; see [ReadSecret].
	Secret []byte
	// OtherSecret is a second secret that some nodes may use instead of Secret, or nil. The port
	// accepts both, and presents to each node one that the node accepts.
	OtherSecret []byte
	// Identity returns this node's current identity. It is called concurrently, once per handshake.
	Identity func() Identity
	// AllowRaft reports whether a node may open Raft streams to this one. If it is nil, no node
	// may. It is called concurrently.
	AllowRaft func(nodeID string) bool
	// Succeeds reports whether this node's cluster has replaced the given cluster. If it is nil,
	// none was replaced. It is called concurrently.
	Succeeds func(cluster [16]byte) bool
	// OnSucceeded is called when the port finds a node whose cluster has replaced this node's
	// cluster. It must not block. It may be nil.
	OnSucceeded func(by Identity)
	// Resolve returns the latest known peer address of a node. It is called for every dial and must
	// not block. If it is nil, no address is known.
	Resolve func(nodeID string) (addr string, ok bool)
	// Fallback returns a second address of a node, or "". The port also tries it if the
	// first address does not answer. It must not block. It may be nil.
	Fallback func(nodeID string) string
	// Lookup resolves a host name, as net.Resolver.LookupNetIP does. If it is nil, Dial gets the name.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// Dial opens connections to other nodes. If it is nil, a net.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// CallOptions are additional dial options for clients of other members.
	CallOptions []grpc.DialOption
	// Logger receives failed handshakes, at most one line per second.
	Logger *slog.Logger

	// handshakeTimeout and maxHandshakes have default values, which only tests override.
	handshakeTimeout time.Duration
	maxHandshakes    int
}

// validate fills in defaults, and returns all errors in c.
func (c *Config) validate() error {
	var errs []error
	if err := checkNodeID(c.Identity().NodeID); err != nil {
		errs = append(errs, fmt.Errorf("identity: %w", err))
	}
	if err := checkSecret(c.Secret); err != nil {
		errs = append(errs, fmt.Errorf("secret: %w", err))
	}
	if c.OtherSecret != nil && checkSecret(c.OtherSecret) != nil {
		errs = append(errs, errors.New("the second secret is invalid"))
	}
	if c.AllowRaft == nil {
		c.AllowRaft = func(string) bool { return false }
	}
	if c.Succeeds == nil {
		c.Succeeds = func([16]byte) bool { return false }
	}
	if c.OnSucceeded == nil {
		c.OnSucceeded = func(Identity) {}
	}
	if c.Resolve == nil {
		c.Resolve = func(string) (string, bool) { return "", false }
	}
	if c.Fallback == nil {
		c.Fallback = func(string) string { return "" }
	}
	if c.Dial == nil {
		c.Dial = (&net.Dialer{KeepAliveConfig: keepAlive}).DialContext
	}
	if c.handshakeTimeout == 0 {
		c.handshakeTimeout = defaultHandshakeTimeout
	}
	if c.maxHandshakes == 0 {
		c.maxHandshakes = defaultMaxHandshakes
	}
	if err := errors.Join(errs...); err != nil {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "peer port", Err: err}
	}
	return nil
}
