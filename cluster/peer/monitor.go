// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// pingAfter is the silence after which a monitor pings its node. It exceeds the intervals of the
	// regular calls between the leader and its followers.
	pingAfter = 1100 * time.Millisecond
	// pingTimeout exceeds the longest supported round trip, which is 200 ms.
	pingTimeout = 300 * time.Millisecond
	// soleSilence is the silence that a monitor tolerates while other connections with the node work.
	// The ping may then be queued behind an upload, or wait for retransmissions.
	soleSilence = 5 * time.Second
)

// monitor detects that the connections to a node have vanished, as when a NAT or a firewall has
// forgotten them. gRPC needs 15 s for that, and Raft 5 s for each pooled stream.
//
// Silence proves nothing, because the node may be frozen or cut off. So the gRPC connection counts as
// dead only if it ignores a ping both before and after the node has accepted a new connection. Raft's
// streams have no ping, and are closed together with the gRPC connection.
type monitor struct {
	port   *Port
	nodeID string
	// conn carries the calls of client.
	conn   *bufferedConn
	client peerpb.PeerClient
}

// startMonitor monitors c until c is closed. Call it before the first use of c.
func (p *Port) startMonitor(c *authConn, client peerpb.PeerClient) {
	if !p.open.begin() {
		return
	}
	ctx, cancel := p.untilClosed()
	release := c.release
	c.release = func() {
		cancel()
		release()
	}
	m := &monitor{port: p, nodeID: c.remote.NodeID, conn: c.below, client: client}
	go func() {
		defer p.open.done()
		m.run(ctx)
	}()
}

func (m *monitor) run(ctx context.Context) {
	for async.Sleep(ctx, max(pingAfter-m.silence(), pingTimeout)) {
		began := time.Now()
		if m.silence() < pingAfter || !m.isDead(ctx, began) {
			continue
		}
		m.port.log.InfoContext(ctx, "replacing connections that do not respond", "member", m.nodeID, "silence", m.silence())
		for _, e := range m.connections() {
			if e.conn.isDialed && e.conn.lastReceived().Before(began) {
				e.abort()
			}
		}
	}
}

func (m *monitor) silence() time.Duration { return time.Since(m.conn.lastReceived()) }

// isDead reports whether the connection stays silent from began on, although the node responds.
func (m *monitor) isDead(ctx context.Context, began time.Time) bool {
	if !m.ignoresPing(ctx, began) {
		return false
	}
	if m.silence() < soleSilence && m.othersReceivedSince(began.Add(-pingAfter/2)) {
		return false
	}
	fresh, err := m.port.dialNode(ctx, m.nodeID, kindLiveness)
	if err != nil {
		return false
	}
	fresh.abandon()
	return m.ignoresPing(ctx, began)
}

// ignoresPing reports whether a ping times out, and nothing has arrived since the given time.
func (m *monitor) ignoresPing(ctx context.Context, since time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var to peer.Peer
	_, err := m.client.Ping(ctx, &peerpb.PingRequest{}, grpc.Peer(&to))
	isSent := to.Addr != nil // a connection at its limit of streams sends nothing
	return isSent && status.Code(err) == codes.DeadlineExceeded && m.conn.lastReceived().Before(since)
}

// othersReceivedSince reports whether a connection that is older than the silence has received bytes
// since the given time.
func (m *monitor) othersReceivedSince(since time.Time) bool {
	for _, e := range m.connections() {
		if e.conn.opened.Before(m.conn.lastReceived()) && e.conn.lastReceived().After(since) {
			return true
		}
	}
	return false
}

// connections returns the open connections to and from the node.
func (m *monitor) connections() []*entry {
	return m.port.open.matching(func(e *entry) bool { return e.conn != nil && e.nodeID == m.nodeID })
}
