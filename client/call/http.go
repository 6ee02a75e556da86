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

// Of an answer that is dropped so much is read, and for so long, so that its connection
// can be used again. There was a pause since it came: what is there is there at once.
const (
	maxDrained  = 64 << 10
	maxDraining = 50 * time.Millisecond
)

// Transport makes the requests of an HTTP client calls of this policy; their target
// is the host. Nil is http.DefaultTransport.
//
// The statuses 408, 425 and 429 are transient, and so are errors before there was a connection.
// Statuses from 500, except 501 and 505, are unknown: a gateway also sends 503 when it has lost
// the connection after the request. [Policy.Class] decides about other errors. Retry-After is
// obeyed. Requests with a method that is idempotent (RFC 9110, section 9.2.2) or with an
// Idempotency-Key may happen twice. One with a body is tried again only if it has GetBody.
// Nothing is hedged.
//
// When the last attempt decides and was answered, the answer is returned, whatever it
// says; when there was no other attempt for another reason (the breaker has opened, the
// budget is used up, the caller has ended) that is the error, an *[Error]. The timeout
// of an attempt ends when its answer begins.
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

// answerError is an answer that says that the target is not well.
type answerError struct{ status string }

// Error implements error.
func (a *answerError) Error() string { return "it answered " + a.status }

// Transient says that the target may be well later.
func (*answerError) Transient() bool { return true }

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL == nil {
		return t.base.RoundTrip(req) // which says so
	}
	var last *http.Response // that of the last attempt, when it says that the target is not well
	sent := false           // the body is the base's to close
	resp, err := Do(req.Context(), t.policy, req.URL.Host, func(ctx context.Context) (*http.Response, error) {
		drop(last)
		last = nil
		r, err := repeat(req, sent)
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
		_ = req.Body.Close() // as is every round tripper's duty
	}
	if failed, ok := errors.AsType[*Error](err); ok && failed.Reason == nil && last != nil {
		return last, nil
	}
	drop(last)
	return resp, err
}

// CloseIdleConnections is what http.Client.CloseIdleConnections calls.
func (t *transport) CloseIdleConnections() {
	if c, ok := t.base.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

// optionsOf says how often a request may happen.
func optionsOf(req *http.Request) Option {
	return func(o *options) {
		o.twice, o.alone = mayHappenTwice(req), true
		o.once = hasBody(req) && req.GetBody == nil
	}
}

func hasBody(req *http.Request) bool { return req.Body != nil && req.Body != http.NoBody }

// repeat returns the request for an attempt; sent says that it was sent before.
func repeat(req *http.Request, sent bool) (*http.Request, error) {
	if !sent || !hasBody(req) {
		return req, nil
	}
	body, err := req.GetBody()
	if err != nil {
		return nil, Permanent(fmt.Errorf("its body cannot be sent again: %w", err))
	}
	r := *req
	r.Body = body
	return &r, nil
}

// send sends a request. Ctx bounds the time until the answer begins.
func (t *transport) send(ctx context.Context, req *http.Request) (*http.Response, error) {
	whole, cancel := context.WithCancel(req.Context())
	stop := context.AfterFunc(ctx, cancel)
	resp, err := t.base.RoundTrip(req.WithContext(whole)) //nolint:contextcheck // the body is the caller's, and outlives ctx
	inTime := stop()
	if err != nil {
		cancel()
		return nil, ofConnection(err)
	}
	resp.Body = bodyOf(resp, cancel)
	if !inTime {
		drop(resp)
		return nil, context.Cause(ctx)
	}
	return resp, nil
}

// ofConnection marks an error from before there was a connection, since the request was not
// sent then, and that of a connection that broke.
func ofConnection(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "dial" || op.Op == "proxyconnect") {
		return Transient(err)
	}
	if transient.Broken(err) {
		return &brokenError{err}
	}
	return err
}

// brokenError is that of a connection that broke before the answer was there, or all of it.
type brokenError struct{ error }

// Unwrap returns the cause.
func (b *brokenError) Unwrap() error { return b.error }

// Transient says that the target may be well later.
func (*brokenError) Transient() bool { return true }

// body ends the context of its request when it is closed.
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

// duplex is the body of an answer that switches protocols.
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
	return &classed{error: &answerError{resp.Status}, class: class, after: after}
}

func mayHappenTwice(req *http.Request) bool {
	switch req.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return req.Header.Get("Idempotency-Key") != ""
}

// drop gives up an answer that send has returned, nil for none.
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
