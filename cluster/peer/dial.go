// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

// resolveInterval is the interval at which a pending dial checks whether the node's address has
// changed.
const resolveInterval = 100 * time.Millisecond

// dialNode connects to a node at the address that Resolve returns. It aborts the dial if the node's
// address changes. The old address may no longer belong to any machine, and the dial would then
// hang until the timeout.
func (p *Port) dialNode(ctx context.Context, nodeID string, k kind) (*authConn, error) {
	addr, ok := p.resolve(nodeID)
	if !ok {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "dial peer", Key: nodeID, Msg: "the node's peer address is unknown"}
	}
	ours := p.identity()
	if !ours.HasCluster() {
		return nil, dialError(hawser.CodeUnavailable, addr, fmt.Sprintf("node %q belongs to no cluster yet", ours.NodeID), nil)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		if p.awaitMove(ctx, nodeID, addr) {
			cancel(errMoved)
		}
	})
	defer watching.Wait()
	defer cancel(nil)
	c, err := p.dialWithFallback(ctx, dialParams{addr: addr, want: nodeID, ours: ours, kind: k})
	p.secrets.recordRefusal(nodeID, errors.Is(err, errBadProof))
	if err != nil && errors.Is(context.Cause(ctx), errMoved) {
		return nil, dialError(hawser.CodeUnavailable, addr, "", errMoved) // report that the node's address changed, not that the dial was canceled
	}
	return c, err
}

var errMoved = errors.New("the node's address has changed; the next dial uses the new address")

// awaitMove waits until Resolve returns an address other than addr. It returns false if ctx is done
// first.
func (p *Port) awaitMove(ctx context.Context, nodeID, addr string) bool {
	tick := time.NewTicker(resolveInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
			if now, _ := p.resolve(nodeID); now != addr {
				return true
			}
		}
	}
}

// dialParams describes one dial.
type dialParams struct {
	addr string
	// want is the expected node ID, or empty to accept any.
	want string
	// ours is this node's identity.
	ours Identity
	kind kind
	// refused is the secret that the node has just rejected, or nil.
	refused []byte
	// trial is a cluster secret that this dial tries out instead of the port's own secrets, or nil.
	trial []byte
	// onResolved, if not nil, is called with each address of a host name before that address is dialed.
	onResolved func(addr string)
}

// dial opens and authenticates a connection within ctx and the port's
// handshake timeout.
func (p *Port) dial(ctx context.Context, d dialParams) (*authConn, error) {
	if err := checkNodeID(d.ours.NodeID); err != nil {
		return nil, err
	}
	if !p.open.begin() {
		return nil, dialError(hawser.CodeUnavailable, d.addr, "", ErrClosed)
	}
	defer p.open.done()
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	e := &entry{nodeID: d.want, kind: d.kind, abort: cancel}
	if !p.open.add(e, maxConnections) {
		return nil, dialError(hawser.CodeUnavailable, d.addr, "the peer port is closing or has too many open connections", nil)
	}
	defer p.open.remove(e)
	c, err := p.connect(ctx, d)
	if refused, isOne := errors.AsType[refusedSecretError](err); isOne {
		d.refused = refused.secret
		return p.connect(ctx, d)
	}
	return c, err
}

// connect makes one attempt to open and authenticate a connection.
func (p *Port) connect(ctx context.Context, d dialParams) (*authConn, error) {
	raw, err := p.dialHost(ctx, d)
	if err != nil {
		return nil, dialError(hawser.CodeUnavailable, d.addr, "", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	c, err := p.secure(ctx, raw, d)
	if err != nil {
		_ = raw.Close()
		if cause := context.Cause(ctx); cause != nil {
			return nil, dialError(hawser.CodeUnavailable, d.addr, "handshake timed out", fmt.Errorf("%w: %w", cause, err))
		}
		return nil, err
	}
	if !stop() { // ctx ended during the handshake, so the raw connection is closed or about to be closed
		_ = c.Close()
		return nil, dialError(hawser.CodeUnavailable, d.addr, "handshake timed out", context.Cause(ctx))
	}
	return c, nil
}

// addressTimeout limits the dial of one address if the host has further addresses.
const addressTimeout = time.Second

// dialHost opens a TCP connection to the first address of d.addr that accepts it.
func (p *Port) dialHost(ctx context.Context, d dialParams) (net.Conn, error) {
	host, port, err := net.SplitHostPort(d.addr)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil || p.lookup == nil {
		return p.dialTCP(ctx, "tcp", d.addr)
	}
	ips, err := p.lookup(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	var first error
	for i, ip := range ips {
		addr, timeout := net.JoinHostPort(ip.String(), port), addressTimeout
		if i == len(ips)-1 {
			timeout = p.timeout
		}
		if d.onResolved != nil {
			d.onResolved(addr)
		}
		attempt, cancel := context.WithTimeout(ctx, timeout)
		raw, err := p.dialTCP(attempt, "tcp", addr)
		cancel()
		if err == nil {
			return raw, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// secure runs the handshake over raw and checks the remote identity.
func (p *Port) secure(ctx context.Context, raw net.Conn, d dialParams) (*authConn, error) {
	below := &bufferedConn{Conn: direct(raw), isDialed: true, opened: time.Now()}
	c, theirs, secret, err := p.greet(ctx, below, d)
	if err != nil {
		return nil, err
	}
	if d.want != "" && theirs.NodeID != d.want {
		return nil, &WrongNodeError{Address: d.addr, Dialed: d.want, Found: theirs.NodeID}
	}
	// The accepting node has already compared the cluster IDs. The dialing node compares them too.
	if d.ours.HasCluster() && theirs.ClusterID != d.ours.ClusterID {
		return nil, verdictWrongCluster.err(d.addr, d.ours, theirs)
	}
	if d.trial != nil {
		secret = nil
	}
	conn := p.register(below, c, theirs, d.kind, secret)
	if conn == nil {
		return nil, dialError(hawser.CodeUnavailable, d.addr, "the peer port is closing or has too many open connections", nil)
	}
	return conn, nil
}
