// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package connlimit

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// forever is longer than any request.
	forever = 100 * 365 * 24 * time.Hour
	// maxUnauthenticatedBody is the size of the largest body buffered for an unauthenticated
	// caller.
	maxUnauthenticatedBody = 64 << 10
)

// Caller identifies the sender of a request.
type Caller struct {
	// Identity is empty while access control is off.
	Identity string
	IsAdmin  bool
	// Refusal is the authentication error. It is nil if the caller is authenticated or needs no
	// identity.
	Refusal error
}

type callerKey struct{}

// WithCaller returns a context that carries c for [Enter].
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the Caller set by [WithCaller], or the zero Caller.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

var (
	errNoSlot error = &hawser.Error{
		Code: hawser.CodeOverloaded, Op: "request", Msg: "this node works on as many of your requests as it may; repeat the request after a moment, or at another node",
	}
	errStreams error = &hawser.Error{
		Code: hawser.CodeOverloaded, Op: "request",
		Msg: "this node keeps as many of your streams and waiting requests open as it may; end some, or use another node",
	}
)

// Enter acquires a slot for a request until leave is called. isStream marks a long-running request
// that waits for events. The error matches hawser.ErrOverloaded if the caller has used its share.
//
// An unauthenticated caller gets no slot. Enter buffers its body first, so that a slow sender holds
// no resources, and returns the caller's Refusal if the body is too large. A request that did not
// arrive through a [Room] is always admitted.
func Enter(w http.ResponseWriter, r *http.Request, isStream bool) (leave func(), err error) {
	c, ok := r.Context().Value(connKey{}).(*conn)
	who := CallerOf(r.Context())
	switch {
	case !ok:
		return func() {}, nil
	case who.Refusal != nil:
		body, err := io.ReadAll(io.LimitReader(r.Body, maxUnauthenticatedBody+1))
		if err != nil || len(body) > maxUnauthenticatedBody {
			_, _ = io.Copy(io.Discard, r.Body) // many clients read the response only after sending the whole body
			return nil, who.Refusal
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		return func() {}, nil
	}
	c.keep(forever)
	release, err := c.listener.acquire(who, isStream)
	if err != nil {
		c.keep(grace)
		w.Header().Set("Connection", "close") // it may occupy the reserve
		return nil, err
	}
	return func() { release(); c.keep(grace) }, nil
}

// acquire takes the slots that a request needs. It waits briefly for a free slot, because most
// requests are short.
func (r *Room) acquire(who Caller, isStream bool) (release func(), err error) {
	if isStream && !r.streams.Take(who.Identity, 1) {
		return nil, errStreams
	}
	endStream := func() {
		if isStream {
			r.streams.Release(who.Identity, 1)
		}
	}
	for began := time.Now(); !r.slots.Take(who.Identity, 1); time.Sleep(pollInterval) {
		if who.IsAdmin && !isStream {
			return func() {}, nil
		}
		if time.Since(began) > grace {
			endStream()
			return nil, errNoSlot
		}
	}
	return func() { r.slots.Release(who.Identity, 1); endStream() }, nil
}
