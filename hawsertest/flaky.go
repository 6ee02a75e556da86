// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Trouble is a fault that [Flaky] injects into a call.
type Trouble int

const (
	// Well injects no fault: the service responds normally.
	Well Trouble = iota
	// Away refuses the connection. Nothing is sent.
	Away
	// Busy responds with HTTP 503 or RESOURCE_EXHAUSTED. The call is not executed.
	Busy
	// Slow executes the call after Flaky.Delay.
	Slow
	// Frozen blocks the call until the fault ends, and then executes it unless the caller has
	// canceled it.
	Frozen
	// Broken executes the call and breaks the connection before the response arrives.
	Broken
)

// DefaultDelay is the default delay of [Slow] calls.
const DefaultDelay = time.Second

// Flaky injects faults between a program and the services that it calls, to test how the program
// handles them. The zero value injects no faults. Its methods may be called from any goroutine.
//
// [Flaky.Transport] and [Flaky.UnaryInterceptor] run on the caller's side. [Flaky.Handler] runs on
// the service's side, for callers in other processes. To test a policy of package client/call, put
// Flaky below it: policy.Transport(flaky.Transport(nil)).
type Flaky struct {
	// Delay is the delay of Slow calls; 0 means DefaultDelay. Set it before the first call.
	Delay time.Duration

	mu      sync.Mutex
	next    []Trouble
	trouble Trouble
	over    chan struct{} // closed when the field trouble changes; nil if no call is waiting
	timer   *time.Timer   // ends trouble; nil if trouble has no time limit
}

// Fail injects t into all calls for the duration d, or until [Flaky.Mend] if d is 0.
func (f *Flaky) Fail(t Trouble, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changeLocked(t)
	if d > 0 {
		var timer *time.Timer
		timer = time.AfterFunc(d, func() {
			f.mu.Lock()
			defer f.mu.Unlock()
			if f.timer == timer { // ignore a timer that fired just before it was replaced
				f.changeLocked(Well)
			}
		})
		f.timer = timer
	}
}

// Next queues one fault for each of the next calls, in order. Later calls get the fault set by
// [Flaky.Fail].
func (f *Flaky) Next(troubles ...Trouble) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next = append(f.next, troubles...)
}

// Mend clears all faults and releases frozen calls.
func (f *Flaky) Mend() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next = nil
	f.changeLocked(Well)
}

func (f *Flaky) changeLocked(t Trouble) {
	if f.timer != nil {
		f.timer.Stop()
		f.timer = nil
	}
	if f.over != nil {
		close(f.over)
		f.over = nil
	}
	f.trouble = t
}

// take returns the fault for the next call. For Frozen, it also returns a channel that is closed
// when the fault ends.
func (f *Flaky) take() (Trouble, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	t := f.trouble
	if len(f.next) > 0 {
		t, f.next = f.next[0], f.next[1:]
	}
	if t != Frozen {
		return t, nil
	}
	if f.over == nil {
		f.over = make(chan struct{})
	}
	return t, f.over
}

// await takes the next fault. For Slow or Frozen, it waits as the fault requires. It returns the
// fault that the caller must still inject. Its only error is ctx.Err().
func (f *Flaky) await(ctx context.Context) (Trouble, error) {
	t, over := f.take()
	var slow <-chan time.Time
	switch t {
	case Slow:
		delay := f.Delay
		if delay == 0 {
			delay = DefaultDelay
		}
		timer := time.NewTimer(delay)
		defer timer.Stop()
		slow = timer.C
	case Frozen:
	case Well, Away, Busy, Broken:
		return t, nil
	}
	select {
	case <-slow:
	case <-over:
	case <-ctx.Done():
		return t, ctx.Err()
	}
	return Well, nil
}

// Transport returns a RoundTripper that injects faults into requests before it passes them to next.
// If next is nil, it uses http.DefaultTransport.
func (f *Flaky) Transport(next http.RoundTripper) http.RoundTripper {
	if next == nil {
		next = http.DefaultTransport
	}
	return &flakyTransport{flaky: f, next: next}
}

type flakyTransport struct {
	flaky *Flaky
	next  http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (t *flakyTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	trouble, err := t.flaky.await(req.Context())
	if trouble == Away {
		err = netError("dial", "connect", syscall.ECONNREFUSED)
	}
	if (err != nil || trouble == Busy) && req.Body != nil {
		_ = req.Body.Close() // a RoundTripper must always close the body
	}
	if err != nil {
		return nil, err
	}
	if trouble == Busy {
		return &http.Response{
			Status: "503 " + http.StatusText(http.StatusServiceUnavailable), StatusCode: http.StatusServiceUnavailable,
			Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, Body: http.NoBody, Request: req,
		}, nil
	}
	resp, err := t.next.RoundTrip(req)
	if err != nil || trouble != Broken {
		return resp, err
	}
	_, _ = io.Copy(io.Discard, resp.Body) // let the service finish the request
	_ = resp.Body.Close()
	return nil, netError("read", "read", syscall.ECONNRESET)
}

// netError returns the error that package net reports for a refused or reset connection.
func netError(op, call string, cause syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(call, cause)}
}

// UnaryInterceptor returns an interceptor that injects faults into the unary calls of a gRPC
// client. Put it last in a chain.
func (f *Flaky) UnaryInterceptor() grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoker grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		trouble, err := f.await(ctx)
		if err != nil {
			return status.FromContextError(err).Err()
		}
		switch trouble {
		case Away:
			return status.Error(codes.Unavailable, netError("dial", "connect", syscall.ECONNREFUSED).Error())
		case Busy:
			return status.Error(codes.ResourceExhausted, "the service is busy")
		case Well, Slow, Frozen, Broken:
		}
		err = invoker(ctx, method, req, reply, conn, opts...)
		if err == nil && trouble == Broken {
			err = status.Error(codes.Unavailable, netError("read", "read", syscall.ECONNRESET).Error())
		}
		return err
	}
}

// Handler returns a handler that injects faults into requests before it passes them to next. A
// handler cannot refuse an established connection, so Away breaks the connection before next sees
// the request.
func (f *Flaky) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		trouble, err := f.await(r.Context())
		switch {
		case err != nil || trouble == Away:
			panic(http.ErrAbortHandler)
		case trouble == Busy:
			http.Error(w, "the service is busy", http.StatusServiceUnavailable)
		case trouble == Broken:
			next.ServeHTTP(&discardWriter{http.Header{}}, r)
			panic(http.ErrAbortHandler)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// discardWriter is a ResponseWriter that discards the response.
type discardWriter struct{ header http.Header }

func (u *discardWriter) Header() http.Header         { return u.header }
func (u *discardWriter) Write(b []byte) (int, error) { return len(b), nil }
func (u *discardWriter) WriteHeader(int)             {}
