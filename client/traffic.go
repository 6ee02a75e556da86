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

// traffic records when an endpoint has connected and when its node last sent bytes. It is safe for concurrent use.
type traffic struct {
	created time.Time
	// handshakes counts the connections. After a new one the client asks the node for its cluster again.
	handshakes atomic.Uint64
	// received is the time from born to the latest received bytes. Any bytes show that a slow
	// connection is alive.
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
	return c.TransportCredentials.ClientHandshake(ctx, authority, recordingConn{conn, c.seen}) //nolint:wrapcheck // gRPC reads it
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
	return n, err //nolint:wrapcheck // gRPC reads it
}
