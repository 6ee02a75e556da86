// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/internal/storage/iofault"
)

const (
	// stallTimeout is the time after which a request is abandoned if it has neither sent nor
	// received a byte.
	stallTimeout = 20 * time.Second
	// maxStalls is the number of stalled attempts after which a call fails.
	maxStalls = 3
	// maxResponse is the max size of a response other than the bytes of a file.
	maxResponse = 64 << 20
)

// call is the state that the attempts of one API call share. The request's context carries it.
type call struct {
	// processing is the time that the service may need between the end of the request and the start
	// of the response, in addition to stallTimeout.
	processing time.Duration
	stalls     atomic.Int32
}

type callKey struct{}

// beginCall returns the context for the attempts of c, which expires after timeout.
func beginCall(ctx context.Context, c *call, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithValue(ctx, callKey{}, c), timeout)
}

// connectionError reports a connection that has stalled or has ended before its response.
type connectionError struct {
	cause error
	// isFinal is set if the call must not be retried.
	isFinal bool
}

// Error implements error.
func (e *connectionError) Error() string { return e.cause.Error() }

// RetryableError reports to the SDK whether it may retry the request.
func (e *connectionError) RetryableError() bool { return !e.isFinal }

// watchdog is an http.RoundTripper that cancels stalled requests. It uses timers instead of
// connection deadlines, so it works with any transport.
//
// It reads each response completely, except the bytes of a file, so that the SDK retries a response
// that is cut off.
type watchdog struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (w watchdog) RoundTrip(r *http.Request) (*http.Response, error) {
	c, ok := r.Context().Value(callKey{}).(*call)
	if !ok {
		c = &call{}
	}
	ctx, cancel := context.WithCancel(r.Context())
	a := &attempt{call: c, cancel: cancel}
	a.timer = time.AfterFunc(stallTimeout, func() {
		a.isStalled.Store(true)
		cancel()
	})
	r = r.WithContext(ctx)
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = &requestBody{ReadCloser: r.Body, attempt: a, left: r.ContentLength}
	}
	response, err := w.next.RoundTrip(r)
	if err != nil {
		a.stop()
		if a.isStalled.Load() {
			err = a.stallError()
		}
		return nil, err
	}
	a.timer.Reset(stallTimeout)
	response.Body = responseBody{response.Body, a}
	if r.Header.Get("Range") != "" && response.StatusCode < http.StatusMultipleChoices {
		return response, nil
	}
	if err := bufferBody(r, response); err != nil {
		return nil, err
	}
	return response, nil
}

// bufferBody replaces the body of response with a copy in memory.
func bufferBody(r *http.Request, response *http.Response) error {
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse+1))
	_ = response.Body.Close() // the result of the read decides
	switch {
	case err != nil:
		return err
	case len(body) > maxResponse:
		return &connectionError{cause: fmt.Errorf("the response is larger than %d bytes", maxResponse), isFinal: true}
	case response.StatusCode == http.StatusOK && r.URL.Query().Has("list-type") && !isCompleteXML(body):
		// The SDK would take a response without elements for an empty listing.
		return &connectionError{cause: errors.New("the listing is incomplete")}
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return nil
}

// isCompleteXML reports whether body contains a root element and its end.
func isCompleteXML(body []byte) bool {
	return xml.Unmarshal(body, &struct{}{}) == nil
}

// attempt is one request and its response. Each transferred byte resets the timer.
type attempt struct {
	call      *call
	cancel    context.CancelFunc
	timer     *time.Timer
	isStalled atomic.Bool
}

func (a *attempt) stop() {
	a.timer.Stop()
	a.cancel()
}

// stallError counts the stalled attempt, and returns its error.
func (a *attempt) stallError() error {
	return &connectionError{
		cause:   fmt.Errorf("the connection was silent for at least %v", stallTimeout),
		isFinal: a.call.stalls.Add(1) >= maxStalls,
	}
}

type requestBody struct {
	io.ReadCloser
	attempt *attempt
	left    int64
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.left -= int64(n); b.left > 0 {
		b.attempt.timer.Reset(stallTimeout)
	} else if n > 0 {
		b.attempt.timer.Reset(stallTimeout + b.attempt.call.processing)
	}
	return n, err
}

type responseBody struct {
	body    io.ReadCloser
	attempt *attempt
}

// Read implements io.Reader.
func (b responseBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if n > 0 {
		b.attempt.timer.Reset(stallTimeout)
	}
	switch {
	case err == nil || iofault.IsEnd(err):
		return n, err
	case b.attempt.isStalled.Load():
		return n, b.attempt.stallError()
	}
	return n, &connectionError{cause: fmt.Errorf("the connection broke during the response: %w", err)}
}

// Close implements io.Closer.
func (b responseBody) Close() error {
	defer b.attempt.stop()
	return b.body.Close()
}
