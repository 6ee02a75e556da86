// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// probeInterval is the interval at which the client probes a node that has receive-only streams.
	// A frozen node leaves its connections open, and gRPC takes 15 s to notice.
	probeInterval = time.Second
	// probeTimeout is the timeout of a probe.
	probeTimeout = 2 * time.Second
)

// listen calls end when the node at e stops responding. The returned function cancels that, and
// reports whether end was called. One goroutine probes the node for all streams.
func (c *conn) listen(e *endpoint, end func()) (unlisten func() (silenced bool)) {
	c.router.mu.Lock()
	defer c.router.mu.Unlock()
	if e.listeners++; e.probeCtx == nil {
		heeded, silence := context.WithCancel(context.Background())
		e.probeCtx = heeded
		c.spawn(func() { c.probeLoop(e, silence) })
	}
	stop := context.AfterFunc(e.probeCtx, end)
	return func() bool {
		silenced := !stop()
		c.router.mu.Lock()
		defer c.router.mu.Unlock()
		e.listeners--
		return silenced
	}
}

// probeLoop probes the node at e until it stops responding or has no more listeners.
func (c *conn) probeLoop(e *endpoint, silence context.CancelFunc) {
	for over := false; !over && async.Sleep(c.ctx, probeInterval); {
		silent := !c.probe(e)
		c.router.mu.Lock()
		if over = silent || e.listeners == 0; over {
			e.probeCtx = nil //nolint:fatcontext // nothing is nested
			silence()
		}
		c.router.mu.Unlock()
	}
}

// probe reports whether the node at e responds at all, even with an error. On a slow connection
// the response queues behind stream data, so any bytes from the node count too.
func (c *conn) probe(e *endpoint) bool {
	ctx, cancel := context.WithTimeout(c.ctx, probeTimeout)
	defer cancel()
	_, err := grpc_health_v1.NewHealthClient(e.conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	return status.Code(err) != codes.DeadlineExceeded || time.Since(e.lastReceived()) < probeTimeout
}
