// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: each fault has the documented effect on an HTTP caller and on the service, whether it is
// injected in the transport or in the handler.
func TestFlaky_HTTP(t *testing.T) {
	for _, c := range []struct {
		trouble      hawsertest.Trouble
		status, done int
		transport    error // the error that a flaky transport returns
	}{
		{hawsertest.Well, 200, 1, nil},
		{hawsertest.Away, 0, 0, syscall.ECONNREFUSED},
		{hawsertest.Busy, 503, 0, nil},
		{hawsertest.Slow, 200, 1, nil},
		{hawsertest.Frozen, 0, 0, context.DeadlineExceeded},
		{hawsertest.Broken, 0, 1, syscall.ECONNRESET},
	} {
		for end, put := range map[string]func(*hawsertest.Flaky, http.Handler) (http.Handler, http.RoundTripper){
			"transport": func(f *hawsertest.Flaky, h http.Handler) (http.Handler, http.RoundTripper) {
				return h, f.Transport(nil)
			},
			"handler": func(f *hawsertest.Flaky, h http.Handler) (http.Handler, http.RoundTripper) { return f.Handler(h), nil },
		} {
			var done atomic.Int64
			f := &hawsertest.Flaky{Delay: time.Millisecond}
			handler, transport := put(f, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { done.Add(1) }))
			server := httptest.NewServer(handler)
			ctx, cancel := context.WithCancel(t.Context())
			if c.trouble == hawsertest.Frozen {
				ctx, cancel = context.WithTimeout(t.Context(), 50*time.Millisecond)
			}
			f.Next(c.trouble)
			got, err := post(ctx, &http.Client{Transport: transport}, server.URL)
			cancel()
			if got != c.status || (err != nil) != (c.status == 0) || transport != nil && !errors.Is(err, c.transport) {
				t.Errorf("%s, trouble %d: %d, %v", end, c.trouble, got, err)
			}
			if got, err := post(t.Context(), &http.Client{Transport: transport}, server.URL); got != 200 {
				t.Errorf("%s, after trouble %d: %d, %v", end, c.trouble, got, err)
			}
			server.Close()
			if n := int(done.Load()) - 1; n != c.done {
				t.Errorf("%s, trouble %d: the service did it %d times, want %d", end, c.trouble, n, c.done)
			}
		}
	}
}

func post(ctx context.Context, c *http.Client, url string) (int, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, http.NoBody)
	if err != nil {
		return 0, err
	}
	resp, err := c.Do(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// Claim: each fault has the documented effect on a gRPC call.
func TestFlaky_GRPC(t *testing.T) {
	for _, c := range []struct {
		trouble hawsertest.Trouble
		code    codes.Code
		done    int
	}{
		{hawsertest.Well, codes.OK, 1},
		{hawsertest.Away, codes.Unavailable, 0},
		{hawsertest.Busy, codes.ResourceExhausted, 0},
		{hawsertest.Slow, codes.OK, 1},
		{hawsertest.Frozen, codes.DeadlineExceeded, 0},
		{hawsertest.Broken, codes.Unavailable, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var f hawsertest.Flaky
			f.Next(c.trouble)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			done := 0
			err := f.UnaryInterceptor()(ctx, "/a/B", nil, nil, nil, func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
				done++
				return nil
			})
			if status.Code(err) != c.code || done != c.done {
				t.Errorf("trouble %d: %v, done %d times", c.trouble, err, done)
			}
		})
	}
}

// Claim: a fault lasts for its duration, and frozen calls resume when it ends. The timer of an
// earlier fault does not end a later one.
func TestFlaky_Fail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f hawsertest.Flaky
		call := func() (time.Duration, error) {
			began := time.Now()
			err := f.UnaryInterceptor()(t.Context(), "/a/B", nil, nil, nil, func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return nil })
			return time.Since(began), err
		}
		f.Fail(hawsertest.Frozen, time.Minute)
		if took, err := call(); took != time.Minute || err != nil {
			t.Errorf("a frozen call took %v, %v", took, err)
		}
		f.Fail(hawsertest.Frozen, time.Minute)
		f.Fail(hawsertest.Away, 0)
		time.Sleep(time.Hour)
		if _, err := call(); status.Code(err) != codes.Unavailable {
			t.Errorf("got %v an hour later", err)
		}
		f.Next(hawsertest.Busy)
		f.Mend()
		if _, err := call(); err != nil {
			t.Errorf("got %v when all was mended", err)
		}
	})
}
