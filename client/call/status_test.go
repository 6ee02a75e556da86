// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/client/call"
)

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
				p.Transport(base).RoundTrip(request(t, t.Context(), method, http.NoBody)) //nolint:bodyclose // there is no response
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
