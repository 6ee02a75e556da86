// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// conn is a client's connection to its cluster, over which each [call] goes. Its router chooses
// the nodes; contact.go, identity.go and doubt.go see to it that they belong to one cluster.
type conn struct {
	cfg    Config
	router *router
	// contacting holds a token during [conn.contact], which guards contacted: when that
	// first began.
	contacting chan struct{}
	contacted  time.Time
	// generation is the one in the newest response, 0 before the first.
	generation atomic.Uint64
	// clock is the cluster's.
	clock clock
	// window bounds what is under way of the calls that many agents make at a time.
	window *window
	// moved is told why the client has gone over to another cluster.
	moved func(why string)

	// ctx ends with the connection, which joins what goSome has started.
	ctx    context.Context //nolint:containedctx // ends what the connection has started
	cancel context.CancelFunc
	wg     sync.WaitGroup
	mu     sync.Mutex
	closed bool // guarded by mu
}

func newConn(cfg Config) (*conn, error) {
	r, err := newRouter(cfg.Endpoints, dialer(cfg))
	if err != nil {
		return nil, err
	}
	r.only = cfg.OnlyEndpoints
	if id, err := wire.ParseCluster(cfg.Cluster); err == nil { // it was validated; none is an error here
		r.settle(id, nil)
	}
	c := &conn{cfg: cfg, router: r, contacting: make(chan struct{}, 1), window: newWindow()}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// goSome runs f unless the connection is closed; disconnect waits for it.
func (c *conn) goSome(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.wg.Go(f)
	}
}

// background runs f, for which only disconnect waits, within bounds.
func (c *conn) background(f func(context.Context) error) {
	c.goSome(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), endTimeout)
		defer cancel()
		if err := f(ctx); err != nil {
			c.cfg.Logger.Debug("a lease or a session was not ended; it expires", "error", err)
		}
	})
}

// learn takes note of the generation in an answer. It only rises in a cluster.
func (c *conn) learn(h *hawserv1.Header) {
	c.router.mu.Lock()
	defer c.router.mu.Unlock()
	if id := wire.ClusterFromProto(h.GetClusterId()); !id.IsZero() && id != c.router.own {
		return // the client has gone over to another one meanwhile
	}
	c.generation.Store(max(c.generation.Load(), h.GetGeneration()))
}

// disconnect joins what the connection has started, and closes it. It is idempotent.
func (c *conn) disconnect() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.wg.Wait()
	c.router.close()
}
