// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"time"
)

// Check is a health check that a [Monitor] runs periodically.
type Check struct {
	// Name identifies the check and must be unique. Required.
	Name string
	// Run returns nil if the check passes. It must return when its context ends. It may call
	// [Measured] to add metrics to the result. Required.
	Run func(context.Context) error
	// Interval is the time between runs. The default is 10 s, shortened to 5 s between a failed run
	// and the verdict. The first run starts at once.
	Interval time.Duration
	// Timeout limits each run. A run that exceeds it fails, and its context ends. The default is 10
	// s.
	Timeout time.Duration
	// Limits determine when the results count as a failure. Limits.Window defaults to 30 intervals.
	Limits Limits
	// ReadyOnly makes a failing check affect readiness but not health. Use it for external
	// dependencies: an unresponsive model is no reason to restart the agent that calls it.
	ReadyOnly bool
}

// Goroutines returns a check that fails when there are more than limit goroutines.
func Goroutines(limit int) func(context.Context) error {
	return func(ctx context.Context) error {
		n := runtime.NumGoroutine()
		Measured(ctx, "goroutines", float64(n))
		if n > limit {
			return fmt.Errorf("%d goroutines, more than %d", n, limit)
		}
		return nil
	}
}

// maxBody limits the bytes read from a response.
const maxBody = 64 << 10

// HTTP returns a check that requests address and fails unless the response has the given status, or
// any 2xx status if status is 0. It reads up to 64 KiB of the body, which counts toward the
// response time. Each run opens its own connection if the transport is an *http.Transport. Errors
// omit the address, because it may contain a secret.
//
// If client is nil, the check uses a default client that follows no redirects. Any other client is
// not modified, and keeps its own redirect policy.
func HTTP(client *http.Client, address string, status int) func(context.Context) error {
	if client == nil {
		client = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	}
	client = aside(client)
	return func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
		if err != nil {
			return errors.New("the address is not valid")
		}
		request.Close = true
		answer, err := client.Do(request)
		if err != nil {
			if outer, ok := errors.AsType[*url.Error](err); ok {
				return outer.Err // without the address, which may hold a secret
			}
			return err
		}
		defer func() { _ = answer.Body.Close() }()
		if answer.StatusCode != status && (status != 0 || answer.StatusCode < 200 || answer.StatusCode > 299) {
			return fmt.Errorf("status %s", answer.Status)
		}
		_, err = io.Copy(io.Discard, io.LimitReader(answer.Body, maxBody))
		return err
	}
}

// isolatedClient returns a copy of client that shares no connections with it, so that a check never
// takes an idle connection from the agent. A transport other than *http.Transport is shared
// unchanged.
func aside(client *http.Client) *http.Client {
	own := *client
	base := own.Transport
	if base == nil {
		base = http.DefaultTransport
	}
	if t, ok := base.(*http.Transport); ok {
		t = t.Clone()
		t.DisableKeepAlives = true
		own.Transport = t
	}
	return &own
}
