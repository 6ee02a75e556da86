// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/client/call"
)

// Claim: after an open breaker rejects a call, the step is retried as soon as the breaker allows a
// call or the normal backoff ends, whichever is first.
func TestBackoffAfter_OpenBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := func(until time.Time) error {
			return fmt.Errorf("ask the model: %w", &call.Error{Target: "model", Reason: call.ErrOpen, Until: until})
		}
		for _, test := range []struct {
			what string
			err  error
			want time.Duration
		}{
			{"no breaker", errors.New("connection refused"), maxBackoff},
			{"a breaker that opens soon", refused(time.Now().Add(time.Second)), time.Second},
			{"a breaker that opens late", refused(time.Now().Add(time.Minute)), maxBackoff},
			{"a breaker that has just let a call through", refused(time.Now()), firstPause},
			{"a breaker that waits for its trial", refused(time.Time{}), halfOpenPause},
			{"a full service", &call.Error{Target: "model", Reason: call.ErrFull}, maxBackoff},
		} {
			if got := backoffAfter(test.err, maxBackoff); got != test.want {
				t.Errorf("%s: a pause of %v, want %v", test.what, got, test.want)
			}
		}
	})
}
