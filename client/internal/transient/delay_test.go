// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/client/internal/transient"
)

// responseError keeps its response in an unexported field. Its message panics without a response.
type responseError struct{ resp *http.Response }

func (e *responseError) Error() string { return e.resp.Status }

type cyclicError struct{}

func (cyclicError) Error() string   { return "cycle" }
func (e cyclicError) Unwrap() error { return e }

// TestRetryAfter covers generic errors. The errors of the model SDKs are tested in the module
// sdktest.
func TestRetryAfter(t *testing.T) {
	resp := &http.Response{Header: http.Header{"Retry-After": {"7"}}}
	for name, c := range map[string]struct {
		err  error
		want time.Duration
	}{
		"nil":         {nil, 0},
		"nil pointer": {(*responseError)(nil), 0},
		"no response": {&responseError{}, 0},
		"cycle":       {cyclicError{}, 0},
		"wrapped":     {fmt.Errorf("ask: %w", errors.Join(errors.New("other"), &responseError{resp})), 7 * time.Second},
		"AWS":         {&smithyhttp.ResponseError{Response: &smithyhttp.Response{Response: resp}}, 7 * time.Second},
		"marked":      {call.TransientAfter(&responseError{resp}, time.Minute), time.Minute},
		"too long":    {call.TransientAfter(errors.New("busy"), 48*time.Hour), time.Hour},
		"RetryInfo":   {errors.New(`{"retryDelay": "1.5s"}`), 1500 * time.Millisecond},
		"negative":    {errors.New(`{"retryDelay": "-5s"}`), 0},
	} {
		if got := transient.RetryAfter(c.err); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
