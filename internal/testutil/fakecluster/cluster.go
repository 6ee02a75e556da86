// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fakecluster injects scripted faults between a client under test and one real in-memory
// node.
//
// The client sees any number of nodes. Each forwards its calls to the real node, unless a [Fault]
// answers instead. The test controls which node is the leader and which are down, and the response
// headers reflect this. Calls take no virtual time. Response streams are buffered until they end,
// so watches do not work.
//
// A Cluster is safe for concurrent use.
package fakecluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Cluster is a set of addresses in front of one real node. Make one with [Start].
type Cluster struct {
	// ID is the cluster's ID. Continues is the ID of the cluster that it replaced, if any, and may
	// be changed while no client is connected.
	ID, Continues wire.ClusterID
	// MultiplexRestores allows small restores to be multiplexed even while a fault is set. By default
	// the client must fall back to a direct call, so that the fault sees each restore once.
	MultiplexRestores bool
	// FeatureLevel is the level that the nodes report as their own. It may be changed between calls.
	FeatureLevel uint32

	real *grpc.ClientConn

	mu     sync.Mutex // guards all below
	nodes  []*node
	leader int // -1 for none
	term   uint64
	// generations is an offset that the fake nodes add to the real node's cluster generation in
	// their responses.
	generations uint64
	executions  map[hawser.Nonce]int
	fault       Fault
}

// node is one fake node.
type node struct {
	cluster *Cluster
	index   int
	// advertised is the client address that the node reports.
	advertised string
	listener   *bufconn.Listener // nil while the node is stopped
	// successor is the node that has taken over this address, or nil.
	successor *node
	server    *grpc.Server
	exchanges *mux.Server
	blackhole bool
}

const buffer = 256 << 10

// Start starts a cluster of n nodes, with the first as leader. [Cluster.Endpoints] returns their
// addresses. It stops when the test ends.
func Start(t testing.TB, n int) *Cluster {
	t.Helper()
	c := &Cluster{term: 1, executions: map[hawser.Nonce]int{}}
	c.real, c.ID = startReal(t)
	for i := range n {
		c.nodes = append(c.nodes, &node{cluster: c, index: i, advertised: address(i)})
		c.StartNode(i)
	}
	t.Cleanup(c.Stop)
	return c
}

func address(i int) string { return fmt.Sprintf("node%d.test:7420", i+1) }

func nodeID(i int) string { return fmt.Sprintf("n%d-0000000%d", i+1, i+1) }

// Endpoints returns the addresses of the nodes, in order.
func (c *Cluster) Endpoints() []string {
	var endpoints []string
	for i := range c.nodes {
		endpoints = append(endpoints, address(i))
	}
	return endpoints
}

// DialOptions returns the options that a client needs to reach the nodes.
func (c *Cluster) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithContextDialer(c.Dial)}
}

// Dial connects to the node at an endpoint.
func (c *Cluster) Dial(ctx context.Context, target string) (net.Conn, error) {
	c.mu.Lock()
	var listener *bufconn.Listener
	blackhole := false
	var successor *node
	for i, n := range c.nodes {
		if target == address(i) {
			listener, blackhole, successor = n.listener, n.blackhole, n.successor
		}
	}
	c.mu.Unlock()
	if successor != nil {
		return successor.cluster.Dial(ctx, address(successor.index))
	}
	switch {
	case blackhole:
		<-ctx.Done()
		return nil, ctx.Err()
	case listener == nil:
		return nil, errors.New("connection refused")
	}
	return listener.DialContext(ctx)
}

// StartNode starts a stopped node.
func (c *Cluster) StartNode(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[i]
	listener := bufconn.Listen(buffer)
	server := grpc.NewServer(grpc.UnknownServiceHandler(n.serveDirect))
	n.exchanges = n.newExchange()
	hawserv1.RegisterCallsServer(server, n.exchanges)
	n.listener, n.server = listener, server
	go func() { _ = server.Serve(listener) }() // ends with the server
}

// StopNode closes all connections of node i and refuses new ones. If it was the leader, the cluster
// has none until [Cluster.Lead].
func (c *Cluster) StopNode(i int) {
	c.mu.Lock()
	n := c.nodes[i]
	server, exchanges := n.server, n.exchanges
	n.listener, n.server = nil, nil
	if c.leader == i {
		c.leader = -1
	}
	c.mu.Unlock()
	if server != nil {
		server.Stop()
		exchanges.Close()
	}
}

// Stop stops every node.
func (c *Cluster) Stop() {
	for i := range c.nodes {
		c.StopNode(i)
	}
}

// Lead makes node i the leader. Pass -1 for no leader.
func (c *Cluster) Lead(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = i
	c.term++
}

// Advertise sets the client address that node i reports.
func (c *Cluster) Advertise(i int, advertised string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[i].advertised = advertised
}

// ReassignAddress redirects new connections for node i to the given node of another cluster. A nil
// cluster removes the redirect.
func (c *Cluster) ReassignAddress(i int, to *Cluster, node int) {
	if to != nil {
		to.Advertise(node, address(i))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[i].successor = nil
	if to != nil {
		c.nodes[i].successor = to.nodes[node]
	}
}

// Blackhole sets whether new connections to node i hang.
func (c *Cluster) Blackhole(i int, hang bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[i].blackhole = hang
}

// NewGeneration increments the cluster's generation and keeps its state.
func (c *Cluster) NewGeneration() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generations++
}

// Executions returns how often the request with this nonce was executed.
func (c *Cluster) Executions(nonce hawser.Nonce) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.executions[nonce]
}

// MaxExecutions returns the highest execution count of any request.
func (c *Cluster) MaxExecutions() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	highest := 0
	for _, n := range c.executions {
		highest = max(highest, n)
	}
	return highest
}
