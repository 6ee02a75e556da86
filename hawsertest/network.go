// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/cluster"
)

// Freeze stops node i from responding to clients and other nodes until [Cluster.Mend]. Connections
// stay open, and sent data is held back. From outside, the node looks like a paused process or
// machine. The node itself keeps running, and notices that it is isolated.
func (c *Cluster) Freeze(i int) { c.network.frozen(i).Cut() }

// FreezeLeader freezes the leader and returns its index.
func (c *Cluster) FreezeLeader() int {
	c.t.Helper()
	i := c.Leader()
	c.Freeze(i)
	return i
}

// CutOff partitions node i from the given nodes, or from all other nodes if none is given, until
// [Cluster.Mend]. Clients can still reach every node.
func (c *Cluster) CutOff(i int, from ...int) {
	if len(from) == 0 {
		for j := range c.nodes {
			from = append(from, j)
		}
	}
	for _, j := range from {
		if j != i {
			c.network.between(i, j).Cut()
		}
	}
}

// Mend undoes every Freeze and CutOff. It does not wait for the nodes to recover; use
// [Cluster.AwaitReady] for that.
func (c *Cluster) Mend() { c.network.mend() }

// network holds the links between the nodes of a cluster.
type network struct {
	mu sync.Mutex
	// ports maps each port to its node. A port is enough, because all nodes are on loopback.
	ports map[string]int
	// links is keyed by a pair of nodes, lower index first. The key {i, i} is the link between node
	// i and everything else.
	links map[[2]int]*Link
}

func newNetwork() *network { return &network{ports: map[string]int{}, links: map[[2]int]*Link{}} }

func (n *network) link(i, j int) *Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	key := [2]int{min(i, j), max(i, j)}
	if n.links[key] == nil {
		n.links[key] = new(Link)
	}
	return n.links[key]
}

func (n *network) between(i, j int) *Link { return n.link(i, j) }
func (n *network) frozen(i int) *Link     { return n.link(i, i) }

func (n *network) mend() {
	n.mu.Lock()
	links := slices.Collect(maps.Values(n.links))
	n.mu.Unlock()
	for _, l := range links {
		l.Mend()
	}
}

// join registers the addresses of node i and returns the node's view of the network.
func (n *network) join(i int, cfg cluster.Config) cluster.Network {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, address := range []string{cfg.PeerAddr, cfg.GossipAddr} {
		n.ports[portOf(address)] = i
	}
	return &nodeNetwork{network: n, node: i, dialer: dialerOf(cfg)}
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // an invalid address yields ""
	return port
}

// nodeNetwork is one node's view of the network.
type nodeNetwork struct {
	*network

	node   int
	dialer dialer
}

// dialer opens connections, as a *net.Dialer does.
type dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// dialerOf returns the dialer for a node's ports. Simulated ports provide their own dialer.
func dialerOf(cfg cluster.Config) dialer {
	if d, ok := cfg.Tuning.Ports.(dialer); ok {
		return d
	}
	return new(net.Dialer)
}

// to returns the path from the node to address.
func (s *nodeNetwork) to(address string) path {
	s.mu.Lock()
	other, known := s.ports[portOf(address)]
	s.mu.Unlock()
	if !known || other == s.node {
		return path{s.frozen(s.node)}
	}
	return path{s.frozen(s.node), s.frozen(other), s.between(s.node, other)}
}

// DialContext implements cluster.Network.
func (s *nodeNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return s.to(address).dial(ctx, s.dialer, network, address)
}

// Delivers implements cluster.Network.
func (s *nodeNetwork) Delivers(address string) bool { return s.to(address).state() == nil }

// Listener implements cluster.Network.
func (s *nodeNetwork) Listener(l net.Listener) net.Listener {
	return &linkListener{Listener: l, path: path{s.frozen(s.node)}, closed: make(chan struct{})}
}

// linkListener accepts connections over a path. Accept blocks while a link is cut.
type linkListener struct {
	net.Listener

	path   path
	once   sync.Once
	closed chan struct{}
}

// Accept implements net.Listener.
func (l *linkListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	for cut := l.path.state(); cut != nil; cut = l.path.state() {
		select {
		case <-cut:
		case <-l.closed:
			return nil, errors.Join(net.ErrClosed, c.Close())
		}
	}
	return l.path.conn(c), nil
}

// Close implements net.Listener.
func (l *linkListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}
