// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: with await_workers, an advance reports the next timer, and stops at a timer that no worker handles.
// Without that field, the advance passes the timer.
func TestClock_AwaitWorkers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, hawsertest.WithTestClock(), simtest.InMemory)
		a := serve(t, c, 0)
		wake := c.Now().Add(time.Hour).Truncate(time.Second)
		if _, err := c.Client().Agent("chat/a").Save(t.Context(), nil, client.WakeAt("chat", wake)); err != nil {
			t.Fatal(err)
		}
		var out struct {
			Time      int64 `json:"time_ms"`
			NextTimer int64 `json:"next_timer_ms"`
		}
		a.call("POST", "/v1/clock/advance", `{"by_ms": 60000, "await_workers": true}`).want(t, 200, "").decode(t, &out)
		if out.NextTimer != wake.UnixMilli() {
			t.Errorf("the next timer is %d, want %d", out.NextTimer, wake.UnixMilli())
		}

		refusal := a.call("POST", "/v1/clock/advance", `{"by_ms": 7200000, "await_workers": true}`).want(t, 409, "refused")
		if !strings.Contains(refusal.body, "chat/a") {
			t.Errorf("the refusal does not name the agent: %s", refusal.body)
		}

		a.call("POST", "/v1/clock/advance", `{"by_ms": 7200000}`).want(t, 200, "").decode(t, &out)
		if got := time.UnixMilli(out.Time).Sub(wake).Round(time.Minute); got != 2*time.Hour {
			t.Errorf("the clock is %v past the timer, want 2h", got)
		}
	})
}
