// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// claimChat creates the agent chat/a, claims it from its queue, and returns the lease and the header
// with the fence.
func claimChat(a *api) (lease, fence string) {
	a.t.Helper()
	a.call("PUT", "/v1/state/chat/a", "one", "Hawser-Label: hawser.queue=chat,hawser.wake=0,run=open").want(a.t, 201, "")
	got := a.claimDue(dueBody(1, `, "wait_ms": 10000`), 1).Claims[0]
	return got.Lease, "Hawser-Fence: " + got.Fence
}

// Claim: a save ends its claim's lease only if the save succeeds, and never ends another lease.
func TestSave_EndsLease(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		lease, fence := claimChat(a)
		const other, path = "0123456789abcdef0123456789abcdef", "/v1/state/chat/a"
		end, key := "Hawser-End-Lease: "+lease, "Idempotency-Key: "+other
		a.call("PUT", "/v1/leases/"+other, "").want(t, 204, "")
		a.call("PUT", path, "two", fence, "Hawser-End-Lease: "+other).want(t, 400, "invalid")
		a.call("PUT", path, "two", end).want(t, 400, "invalid")
		a.call("PUT", path, "two", fence, end, "If-Match: <v7>").want(t, 412, "conflict")
		a.call("POST", "/v1/save-all", part(`"agent":"x"`, "")+part(`"agent":"y"`, ""), end).want(t, 400, "invalid")
		a.call("POST", "/v1/locks/l?lease="+lease, "").want(t, 200, "")
		a.call("PUT", path, "two", fence, end).want(t, 400, "invalid")
		a.call("DELETE", "/v1/locks/l?lease="+lease, "").want(t, 204, "")

		a.call("PUT", path, "two", fence, end, key, "If-Match: <v1>").want(t, 201, "")
		a.call("PUT", path, "two", fence, end, key, "If-Match: <v1>", "Hawser-Attempt: 2").want(t, 201, "")
		a.call("PUT", path, "three", fence).want(t, 409, "fenced")
		got := a.call("POST", "/v1/renew", `{"leases":["`+lease+`","`+other+`"]}`).want(t, 200, "").body
		if !strings.Contains(got, lease) || strings.Contains(got, other) {
			t.Errorf("only lease %s should be lost: %s", lease, got)
		}
		if got := a.call("POST", "/v1/claims/chat/a?lease="+other, "").want(t, 200, "").body; !strings.Contains(got, aged.Expand(`"head":<v2>`)) {
			t.Errorf("the next claim: %s", got)
		}
	})
}

// Claim: a save with Hawser-If-Unowned needs no fence between two claims, and never disturbs an owner.
func TestSave_IfUnowned(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		lease, fence := claimChat(a)
		const unowned, path = "Hawser-If-Unowned: true", "/v1/state/chat/a"
		a.call("PUT", path, "two", unowned).want(t, 409, "busy")
		a.call("PUT", path, "two", unowned, fence).want(t, 400, "invalid")
		a.call("PUT", path, "two", fence, "Hawser-End-Lease: "+lease).want(t, 201, "")
		a.call("PUT", path, "three", unowned, "If-Match: <v1>").want(t, 412, "conflict")
		a.call("PUT", path, "three", unowned, "If-Match: <v2>").want(t, 201, "")
		a.call("PUT", path, "four").want(t, 409, "fenced")
	})
}

// Claim: a wait ends when the owner releases a changed agent, when another writer changes or deletes the
// agent, or after its timeout.
func TestWait(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const path, timeout = "/v1/state/chat/a", 5 * time.Second
		a.call("GET", "/v1/wait/chat/a?wait_ms=1000", "").want(t, 404, "not_found")
		lease, fence := claimChat(a)
		for _, millis := range []string{"0", "1", "30", "100"} {
			a.call("GET", "/v1/wait/chat/a?version=<v1>&wait_ms="+millis, "").want(t, 200, "")
		}
		during := func(query, want string, timesOut bool, change func()) {
			t.Helper()
			began, done := time.Now(), make(chan answer)
			go func() {
				got, _ := a.try(t.Context(), "GET", "/v1/wait/chat/a?wait_ms=5000&"+query, "")
				done <- got
			}()
			time.Sleep(time.Second)
			change()
			if got, took := <-done, time.Since(began); !strings.Contains(got.body, want) || took < time.Second || (took > timeout-time.Second) != timesOut {
				t.Errorf("%s: got %s after %s, want %s", query, got.body, took, want)
			}
		}
		during("label=run=open", `"step":"1"`, true, func() { a.call("PUT", path, "two", fence, "Hawser-Label: step=1").want(t, 201, "") })
		during("version=<v2>", `"state_base64":"ZW5k"`, false, func() {
			a.call("PUT", path, "end", fence, "Hawser-Label: hawser.finished=true", "Hawser-End-Lease: "+lease).want(t, 201, "")
		})
		during("label=hawser.finished=true", `"step":"2"`, false, func() {
			a.call("PUT", path, "again", "Hawser-If-Unowned: true", "Hawser-Label: step=2").want(t, 201, "")
		})
		a.call("POST", "/v1/open/chat/a", `{"reason":"test"}`)
		during("version=<v4>", `"versions":0`, false, func() { a.call("DELETE", path, "").want(t, 204, "") })
	})
}
