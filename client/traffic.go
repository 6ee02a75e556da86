// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

// traffic is what the connections of one endpoint have carried. It is safe for concurrent use.
type traffic struct {
	born time.Time
	// handshakes counts the connections that were made.
	handshakes atomic.Uint64
	// heard is how long after born the newest bytes came from the node.
	heard atomic.Int64
}

// lastHeard returns when the newest bytes came from the node.
func (t *traffic) lastHeard() time.Time { return t.born.Add(time.Duration(t.heard.Load())) }

// counted are credentials that note the traffic: every new connection has a handshake, with
// whatever dialer, and also in plain text.
type counted struct {
	credentials.TransportCredentials
	seen *traffic
}

// ClientHandshake implements credentials.TransportCredentials.
func (c counted) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c.seen.handshakes.Add(1)
	return c.TransportCredentials.ClientHandshake(ctx, authority, heardConn{conn, c.seen}) //nolint:wrapcheck // gRPC reads it
}

// Clone implements credentials.TransportCredentials.
func (c counted) Clone() credentials.TransportCredentials {
	return counted{c.TransportCredentials.Clone(), c.seen}
}

// heardConn is a connection that notes when bytes arrive.
type heardConn struct {
	net.Conn
	seen *traffic
}

// Read implements net.Conn.
func (c heardConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.seen.heard.Store(int64(time.Since(c.seen.born)))
	}
	return n, err //nolint:wrapcheck // gRPC reads it
}
