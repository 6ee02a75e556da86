// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"net"
	"time"

	"github.com/hawserdb/hawser"
)

// RaftStreams is Raft's view of the port. It has the methods of a raft.StreamLayer, except for the
// type of the address. Addresses are node IDs: Dial resolves the ID on each call, and Addr returns
// this node's ID.
type RaftStreams struct {
	port *Port
	in   *connQueue
}

var _ net.Listener = (*RaftStreams)(nil)

// nodeAddr is a node id as a net.Addr.
type nodeAddr string

// Network implements net.Addr.
func (nodeAddr) Network() string { return "hawser" }

// String returns the node id.
func (a nodeAddr) String() string { return string(a) }

// Raft returns the stream layer for Raft's transport. It returns the same layer until that layer is
// closed, and a new layer afterwards, so that Raft can restart while the port stays open. While no
// layer is open, the port rejects streams from other nodes. After [Port.Close], Raft returns a
// closed layer.
func (p *Port) Raft() *RaftStreams {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.raft != nil && !p.raft.in.isClosed() {
		return p.raft
	}
	s := &RaftStreams{port: p}
	s.in = newConnQueue(nodeAddr(p.identity().NodeID), func() {
		p.open.abort(func(e *entry) bool { return e.kind == kindRaft })
	})
	select {
	case <-p.done:
		_ = s.in.Close()
	default:
		p.raft = s
	}
	return s
}

// raftQueue returns the queue for inbound Raft streams, or nil.
func (p *Port) raftQueue() *connQueue {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.raft == nil {
		return nil
	}
	return p.raft.in
}

// Accept waits for a stream from a node that AllowRaft allows. After Close it returns an error that
// matches net.ErrClosed.
func (s *RaftStreams) Accept() (net.Conn, error) { return s.in.Accept() }

// Addr returns the node id of this node.
func (s *RaftStreams) Addr() net.Addr { return s.in.Addr() }

// Close closes the layer and all its streams, dialed and accepted: Raft's
// transport does not close the accepted ones itself.
func (s *RaftStreams) Close() error { return s.in.Close() }

// Dial opens a stream to a node within timeout. If timeout is zero or exceeds the port's handshake
// timeout, Dial uses the handshake timeout instead. Errors name both nodes, and match
// [hawser.ErrUnavailable], [hawser.ErrUnauthenticated], [ErrWrongCluster] or [ErrNotMember].
func (s *RaftStreams) Dial(nodeID string, timeout time.Duration) (net.Conn, error) {
	if s.in.isClosed() {
		return nil, dialError(hawser.CodeUnavailable, nodeID, "", ErrClosed)
	}
	if c := s.port.takeSpare(nodeID); c != nil {
		return c, nil
	}
	ctx := context.Background()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	c, err := s.port.dialNode(ctx, nodeID, kindRaft)
	if err != nil {
		return nil, err
	}
	if s.in.isClosed() { // the stream layer was closed during the dial, possibly without closing c
		_ = c.NetConn().Close()
		_ = c.Close()
		return nil, dialError(hawser.CodeUnavailable, nodeID, "", ErrClosed)
	}
	s.port.reconnect(nodeID)
	return c, nil
}
