// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/flowcontrol/retryafter"
)

// These constants limit the bytes and the time spent draining a discarded response so that its
// connection can be reused. The time is short because a backoff has already passed since the
// response arrived.
const (
	maxDrained  = 64 << 10
	maxDraining = 50 * time.Millisecond
)

// Transport returns a RoundTripper that applies the policy to HTTP requests. The target is the
// host. If base is nil, http.DefaultTransport is used.
//
// The statuses 408, 425 and 429 are transient, and so are errors that occur before a connection
// exists. Statuses from 500, except 501 and 505, are unknown, because a gateway also sends 503 if
// it loses the connection after forwarding the request. [Policy.Class] classifies other errors.
// Retry-After is honored. A request is idempotent if its method is (RFC 9110, section 9.2.2) or if
// it has an Idempotency-Key. A request with a body is retried only if it has GetBody. Requests are
// never hedged.
//
// If the last attempt ends the call and received a response, that response is returned whatever its
// status. If the policy gives up for another reason (an open breaker, an exhausted budget, or the
// end of the caller's context), the result is an *[Error]. An attempt's timeout stops when the
// response headers arrive.
func (p *Policy) Transport(base http.RoundTripper) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	return &transport{policy: p, base: base}
}

type transport struct {
	policy *Policy
	base   http.RoundTripper
}

// responseError is a response whose status indicates an unhealthy target.
type responseError struct{ status string }

// Error implements error.
func (a *responseError) Error() string { return "the server responded with " + a.status }

// Transient reports that the target may recover.
func (*responseError) Transient() bool { return true }

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL == nil {
		return t.base.RoundTrip(req) // let the base transport reject the invalid request
	}
	var last *http.Response // the last attempt's response, if it indicates an unhealthy target
	sent := false           // once true, base is responsible for closing the request body
	resp, err := Do(req.Context(), t.policy, req.URL.Host, func(ctx context.Context) (*http.Response, error) {
		drop(last)
		last = nil
		r, err := requestForAttempt(req, sent)
		if err != nil {
			return nil, err
		}
		sent = true
		resp, err := t.send(ctx, r)
		if err != nil {
			return nil, err
		}
		if err := errorOf(resp); err != nil {
			last = resp
			return nil, err
		}
		return resp, nil
	}, optionsOf(req))
	if !sent && req.Body != nil {
		_ = req.Body.Close() // a RoundTripper must always close the request body
	}
	if failed, ok := errors.AsType[*Error](err); ok && failed.Reason == nil && last != nil {
		return last, nil
	}
	drop(last)
	return resp, err
}

// CloseIdleConnections forwards http.Client.CloseIdleConnections to the base transport.
func (t *transport) CloseIdleConnections() {
	if c, ok := t.base.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

// optionsOf returns the retry options for a request.
func optionsOf(req *http.Request) Option {
	return func(o *options) {
		o.idempotent, o.noHedge = isIdempotent(req), true
		o.noRetry = hasBody(req) && req.GetBody == nil
	}
}

func hasBody(req *http.Request) bool { return req.Body != nil && req.Body != http.NoBody }

// requestForAttempt returns the request to send. If it was sent before, the result has a fresh
// body.
func requestForAttempt(req *http.Request, sent bool) (*http.Request, error) {
	if !sent || !hasBody(req) {
		return req, nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil, Permanent(fmt.Errorf("cannot resend the request body: %w", err))
	}
	r := *req
	r.Body = body
	return &r, nil
}

// send sends a request. ctx limits only the time until the response headers arrive.
func (t *transport) send(ctx context.Context, req *http.Request) (*http.Response, error) {
	whole, cancel := context.WithCancel(req.Context())
	stop := context.AfterFunc(ctx, cancel)
	resp, err := t.base.RoundTrip(req.WithContext(whole)) //nolint:contextcheck // the request must outlive ctx, because the caller reads the response body after ctx ends
	inTime := stop()
	if err != nil {
		cancel()
		return nil, classifyConnError(err)
	}
	resp.Body = bodyOf(resp, cancel)
	if !inTime {
		drop(resp)
		return nil, context.Cause(ctx)
	}
	return resp, nil
}

// classifyConnError marks a dial error as transient, because the request was not sent, and wraps
// the error of a broken connection.
func classifyConnError(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "dial" || op.Op == "proxyconnect") {
		return Transient(err)
	}
	if transient.Broken(err) {
		return &brokenError{err}
	}
	return err
}

// brokenError is the error of a connection that broke before the response was complete.
type brokenError struct{ error }

// Unwrap returns the cause.
func (b *brokenError) Unwrap() error { return b.error }

// Transient reports that the target may recover.
func (*brokenError) Transient() bool { return true }

// body is a response body that cancels the request's context when it is closed.
type body struct {
	io.ReadCloser

	cancel context.CancelFunc
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && transient.Broken(err) {
		err = &brokenError{err}
	}
	return n, err
}

// Close implements io.Closer.
func (b *body) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// duplex is the body of a response that switches protocols.
type duplex struct {
	*body
	io.Writer
}

func bodyOf(resp *http.Response, cancel context.CancelFunc) io.ReadCloser {
	b := &body{resp.Body, cancel}
	if w, ok := resp.Body.(io.Writer); ok {
		return &duplex{b, w}
	}
	return b
}

// errorOf returns the error for a response whose status is transient, and otherwise nil.
func errorOf(resp *http.Response) error {
	if !transient.BusyStatus(resp.StatusCode) {
		return nil
	}
	class := ClassUnknown
	if transient.NotExecutedStatus(resp.StatusCode) {
		class = ClassTransient
	}
	after, _ := retryafter.Parse(resp.Header, time.Now())
	return &classifiedError{error: &responseError{resp.Status}, class: class, after: after}
}

func isIdempotent(req *http.Request) bool {
	switch req.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return req.Header.Get("Idempotency-Key") != ""
}

// drop drains and closes a response that send returned. resp may be nil.
func drop(resp *http.Response) {
	if resp == nil {
		return
	}
	ended := make(chan struct{})
	closing := time.AfterFunc(maxDraining, func() {
		_ = resp.Body.Close()
		close(ended)
	})
	_, _ = io.CopyN(io.Discard, resp.Body, maxDrained)
	if closing.Stop() {
		_ = resp.Body.Close()
		return
	}
	<-ended
}
