// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

const (
	// listenEvery is how often a node is asked whether it is there while streams only listen
	// to it: one that stands still leaves its connections open, and gRPC notices after 15 s.
	listenEvery = time.Second
	// maxSilence is how long it may take to answer.
	maxSilence = 2 * time.Second
)

// listener is a stream that only listens.
type listener struct {
	end      context.CancelFunc
	silenced bool // guarded by the router's mutex
}

// listen has a stream to e ended when its node is silent, from the stream's beginning on.
// The function that it returns ends that, and reports whether the node was silent.
func (c *conn) listen(e *endpoint, at *attempt, end context.CancelFunc) (silenced func() bool) {
	l := &listener{end: end}
	begun := at.begun
	at.begun = func(size int64) {
		if begun(size); size < 0 && c.router.addListener(e, l) {
			c.goSome(func() { c.attend(e) })
		}
	}
	return func() bool { return c.router.removeListener(e, l) }
}

// attend asks the node at e whether it is there, as long as streams listen to it.
func (c *conn) attend(e *endpoint) {
	for pauseFor(c.ctx, listenEvery) == nil && c.router.isListenedTo(e) {
		if !c.isThere(e) {
			c.router.silence(e)
		}
	}
}

// isThere reports whether the node at e answers, whatever it says. On a slow line the answer waits
// behind a stream, so other bytes from the node count too.
func (c *conn) isThere(e *endpoint) bool {
	ctx, cancel := context.WithTimeout(c.ctx, maxSilence)
	defer cancel()
	_, err := grpc_health_v1.NewHealthClient(e.conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	return status.Code(err) != codes.DeadlineExceeded || time.Since(e.lastHeard()) < maxSilence
}

// addListener notes a stream that listens to e, and reports whether nobody attends to e yet.
func (r *router) addListener(e *endpoint, l *listener) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.listeners == nil {
		e.listeners = map[*listener]struct{}{}
	}
	e.listeners[l] = struct{}{}
	first = !e.attended
	e.attended = true
	return first
}

func (r *router) removeListener(e *endpoint, l *listener) (silenced bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(e.listeners, l)
	return l.silenced
}

// isListenedTo reports whether a stream listens to e. After a no nobody attends to it.
func (r *router) isListenedTo(e *endpoint) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.attended = len(e.listeners) > 0
	return e.attended
}

// silence ends the streams that listen to e.
func (r *router) silence(e *endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for l := range e.listeners {
		l.silenced = true
		l.end()
	}
}

// silent puts an endpoint behind the others whose node was silent.
func (r *router) silent(e *endpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.fail(time.Now())
}
