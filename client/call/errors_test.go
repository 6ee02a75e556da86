// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
)

var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// Claim: a refused connection does not prove that the call was not executed. If the client followed
// a redirect, a server has already executed the first request.
func TestDo_RefusedAfterRedirection(t *testing.T) {
	var paid atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		paid.Add(1)
		http.Redirect(w, r, "http://receipts.invalid/1", http.StatusSeeOther)
	}))
	defer server.Close()
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != server.Listener.Addr().String() {
			return nil, errRefused
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	defer transport.CloseIdleConnections()
	c := &http.Client{Transport: transport}
	_, err := call.Do(t.Context(), policy(t, quick), "bank", func(context.Context) (int, error) {
		resp, err := c.Post(server.URL, "", http.NoBody)
		if err == nil {
			_ = resp.Body.Close()
		}
		return 0, err
	})
	if paid.Load() != 1 || !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("paid %d times, %v", paid.Load(), err)
	}
}

// Claim: Classify classifies every error that is unmarked and not a timeout, including refused
// connections.
func TestConfig_ClassifyRefused(t *testing.T) {
	for _, class := range []call.Class{call.ClassPermanent, call.ClassTransient} {
		p := policy(t, quick, func(c *call.Config) { c.Classify = func(error) call.Class { return class } })
		if got := p.Class(fmt.Errorf("ask: %w", errRefused)); got != class {
			t.Errorf("%v, want %v", got, class)
		}
	}
}

// Claim: a target that has a Delay of its own keeps the policy's MaxDelay.
func TestConfig_TargetMaxDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, func(c *call.Config) {
			c.Attempts, c.MaxDelay, c.Failures, c.Rate, c.RetryShare = 8, 2*time.Second, 100, -1, 10
			c.Targets = map[string]call.Config{"model": {Delay: time.Second}}
		})
		began := time.Now()
		_, _ = call.Do(t.Context(), p, "model", func(context.Context) (int, error) { return 0, call.Transient(errBroken) })
		if took := time.Since(began); took > 14*time.Second {
			t.Errorf("seven pauses of at most 2 s took %v", took)
		}
	})
}

// apiError has the fields of openai.Error and anthropic.Error.
type apiError struct {
	StatusCode int
	Response   *http.Response
}

func (*apiError) Error() string { return "the model failed" }

func TestDo_UsesTheStatusInAnError(t *testing.T) {
	const delay = 10 * time.Second
	sdk := func(code int) error {
		return fmt.Errorf("ask: %w", &apiError{code, &http.Response{Header: http.Header{"Retry-After": {"10"}}}})
	}
	for name, c := range map[string]struct {
		err                   error
		idempotent, isRetried bool
	}{
		"429":             {sdk(429), false, true},
		"503":             {sdk(503), false, false},
		"503, idempotent": {sdk(503), true, true},
		"401":             {sdk(401), true, false},
		"401, marked":     {call.Transient(sdk(401)), false, true},
		"gRPC invalid":    {status.Error(codes.InvalidArgument, "no"), true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := policy(t, func(c *call.Config) { c.Attempts = 2 })
				var opts []call.Option
				method, want := http.MethodPost, time.Duration(0)
				if c.idempotent {
					opts, method = append(opts, call.Idempotent()), http.MethodGet
				}
				if c.isRetried {
					want = delay
				}
				began := time.Now()
				call.Do(t.Context(), p, "model", func(context.Context) (any, error) { return nil, c.err }, opts...)
				if took := time.Since(began); took != want {
					t.Errorf("Do took %v, want %v", took, want)
				}
				began = time.Now()
				base := roundTrip(func(*http.Request) (*http.Response, error) { return nil, c.err })
				p.Transport(base).RoundTrip(request(t, t.Context(), method, http.NoBody)) //nolint:bodyclose // the round trip fails, so there is no response body to close
				if took := time.Since(began); took != want {
					t.Errorf("RoundTrip took %v, want %v", took, want)
				}
			})
		})
	}
}

func TestTransport_RetryAfterWithAnyBusyStatus(t *testing.T) {
	for code, want := range map[int]time.Duration{500: 20 * time.Second, 529: 20 * time.Second, 501: 0, 409: 0} {
		synctest.Test(t, func(t *testing.T) {
			base := roundTrip(func(*http.Request) (*http.Response, error) {
				resp := answer(code, http.NoBody)
				resp.Header.Set("Retry-After-Ms", "20000")
				return resp, nil
			})
			p, began := policy(t, func(c *call.Config) { c.Attempts = 2 }), time.Now()
			resp, err := p.Transport(base).RoundTrip(request(t, t.Context(), http.MethodGet, http.NoBody))
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if took := time.Since(began); took != want {
				t.Errorf("status %d: took %v, want %v", code, took, want)
			}
		})
	}
}

func TestUnaryInterceptor_Pushback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		invoker := func(_ context.Context, _ string, _, _ any, _ *grpc.ClientConn, opts ...grpc.CallOption) error {
			for _, opt := range opts {
				if trailer, ok := opt.(grpc.TrailerCallOption); ok {
					*trailer.TrailerAddr = metadata.Pairs("grpc-retry-pushback-ms", "20000")
				}
			}
			return status.Error(codes.Aborted, "busy")
		}
		p, began := policy(t, func(c *call.Config) { c.Attempts = 2 }), time.Now()
		p.UnaryInterceptor(nil)(t.Context(), "/Model/Ask", nil, nil, nil, invoker)
		if took := time.Since(began); took != 20*time.Second {
			t.Errorf("took %v, want 20s", took)
		}
	})
}

// Claim: agent.Run waits after every error of a call, except a permanent one.
func TestDo_ErrorIsTransient(t *testing.T) {
	t.Parallel()
	ours := errors.New("the prompt is too long")
	classify := func(err error) call.Class {
		if errors.Is(err, ours) {
			return call.ClassPermanent
		}
		return call.ClassUnknown
	}
	for _, c := range []struct {
		err   error
		waits bool
	}{
		{errors.New("the model is having a bad day"), true},
		{call.Unknown(errors.New("no idea")), true},
		{status.Error(codes.Internal, "oops"), true},
		{call.Permanent(errors.New("503 Service Unavailable")), false},
		{ours, false},
		{status.Error(codes.InvalidArgument, "no"), false},
		{errors.New("401 Unauthorized"), false},
		{hawser.ErrTooLarge, false},
	} {
		p, err := call.New(call.Config{Classify: classify})
		if err != nil {
			t.Fatal(err)
		}
		_, err = call.Do(t.Context(), p, "model", func(context.Context) (int, error) { return 0, c.err })
		if waits := agent.IsTransient(fmt.Errorf("ask: %w", err)); waits != c.waits {
			t.Errorf("%v: waits %t", err, waits)
		}
		if agent.IsTransient(call.Permanent(err)) {
			t.Errorf("%v: waits although the program says otherwise", err)
		}
	}
}
