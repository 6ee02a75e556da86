// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

type held struct {
	Granted  bool
	Fence    string
	Head     uint64
	Position uint32
}

// lease opens a lease with a long time to live and returns its id.
func (a *api) lease(ttl string) string {
	a.t.Helper()
	id := fmt.Sprintf("%016x%016x", rand.Uint64()|1, rand.Uint64())
	a.call("PUT", "/v1/leases/"+id+"?ttl_ms="+ttl+"&instance=worker", "").want(a.t, 204, "")
	return id
}

// Claim: one lease owns an agent at a time, a waiter gets it next, and only the owner's fence can
// write. The next renewal reports a lost claim.
func TestClaims(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		first, second := a.lease("60000"), a.lease("60000")
		var h held
		if a.call("POST", "/v1/claims/x?lease="+first, "").want(t, 200, "").decode(t, &h); !h.Granted || h.Head != aged.Version(1) || len(h.Fence) < 19 {
			t.Fatalf("claimed: %+v", h)
		}
		a.call("POST", "/v1/claims/x?lease="+second, "").want(t, 409, "busy")
		a.call("PUT", "/v1/state/x", "2").want(t, 409, "fenced")
		a.call("PUT", "/v1/state/x", "2", "Hawser-Fence: "+h.Fence).want(t, 201, "")
		var queued held
		for wait := range 20 { // repeat, because either the gateway or the node may time out first
			if a.call("POST", fmt.Sprintf("/v1/claims/x?wait_ms=%d&lease=%s", wait+1, second), "").want(t, 200, "").decode(t, &queued); queued.Granted || queued.Fence != "0" {
				t.Fatalf("queued: %+v", queued)
			}
		}
		granted := make(chan held)
		go func() {
			var next held
			a.call("POST", "/v1/claims/x?wait_ms=60000&lease="+second, "").decode(t, &next)
			granted <- next
		}()
		a.call("DELETE", "/v1/claims/x?lease="+first, "").want(t, 204, "")
		next := <-granted
		if !next.Granted || next.Head != aged.Version(2) || next.Fence <= h.Fence {
			t.Errorf("the next owner: %+v after %+v", next, h)
		}
		a.call("PUT", "/v1/state/x", "late", "Hawser-Fence: "+h.Fence).want(t, 409, "fenced")

		never := strings.Repeat("ab", 16)
		var renewed struct {
			Lost []struct{ Lease, Kind, Name string }
		}
		a.call("POST", "/v1/renew", fmt.Sprintf(`{"leases":[%q,%q,%q]}`, first, second, never)).want(t, 200, "").decode(t, &renewed)
		if len(renewed.Lost) != 1 || renewed.Lost[0].Lease != never || renewed.Lost[0].Kind != "" {
			t.Errorf("renewed: %+v", renewed)
		}
		a.call("DELETE", "/v1/leases/"+second, "").want(t, 204, "")
		a.call("POST", "/v1/claims/x?lease="+second, "").want(t, 409, "lease_expired")
		a.call("POST", "/v1/claims/x", "").want(t, 400, "invalid")
	})
}

// Claim: a lock admits holders up to the agreed capacity, and lists them.
func TestLocks(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for i := range 3 {
			want, code := 200, ""
			if i == 2 {
				want, code = 409, "busy"
			}
			a.call("POST", "/v1/locks/report?capacity=2&lease="+a.lease("60000"), "").want(t, want, code)
		}
		var shown struct {
			Capacity int
			Holders  []struct{ Instance, Fence string }
		}
		if a.call("GET", "/v1/locks/report", "").want(t, 200, "").decode(t, &shown); shown.Capacity != 2 || len(shown.Holders) != 2 || shown.Holders[0].Instance != "worker" {
			t.Errorf("shown %+v", shown)
		}
		var list struct{ Holdings []struct{ Name string } }
		if a.call("GET", "/v1/locks?prefix=report", "").want(t, 200, "").decode(t, &list); len(list.Holdings) != 1 || list.Holdings[0].Name != "report" {
			t.Errorf("listed %+v", list)
		}
		if a.call("GET", "/v1/claims", "").want(t, 200, "").decode(t, &list); len(list.Holdings) != 0 {
			t.Errorf("claims %+v", list)
		}
	})
}

// Claim: an effect runs only in the first caller that begins it. Later callers get the recorded
// result, whether it is text or binary.
func TestEffects(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		type effect struct {
			Run            bool
			State, Key     string
			Result, Reason *string
			Base64         []byte `json:"result_base64"`
		}
		begin := func(query string) (e effect) {
			a.call("POST", "/v1/effects/x?"+query, "order 1").want(t, 200, "").decode(t, &e)
			return e
		}
		first := begin("id=pay")
		if !first.Run || first.Key == "" {
			t.Fatalf("begun: %+v", first)
		}
		if e := begin("id=pay"); e.Run || e.State != "open" {
			t.Errorf("begun again while nobody knows: %+v", e)
		}
		for range 2 { // the second iteration repeats a request whose response was lost
			var e effect
			a.call("POST", "/v1/effects/x?id=call", "", "Idempotency-Key: "+strings.Repeat("7", 32)).want(t, 200, "").decode(t, &e)
			if !e.Run {
				t.Errorf("begun under one key: %+v", e)
			}
		}
		if e := begin("id=pay&policy=retry"); !e.Run || e.Key != first.Key {
			t.Errorf("tried again: %+v, the key was %s", e, first.Key)
		}
		a.call("PUT", "/v1/effects/x?id=pay", "receipt <1>").want(t, 200, "")
		if e := begin("id=pay"); e.Run || e.Result == nil || *e.Result != "receipt <1>" {
			t.Errorf("begun after it was done: %+v", e)
		}
		a.call("POST", "/v1/effects/x?id=pay", "order 2").want(t, 400, "request_mismatch")
		begin("id=picture")
		a.call("PUT", "/v1/effects/x?id=picture", "\xff\x00").want(t, 200, "")
		if e := begin("id=picture"); e.Result != nil || string(e.Base64) != "\xff\x00" {
			t.Errorf("bytes came back as %+v", e)
		}
		begin("id=refused")
		a.call("PUT", "/v1/effects/x?id=refused&failed=no+money", "").want(t, 200, "")
		if e := begin("id=refused"); e.Run || e.State != "failed" || *e.Reason != "no money" {
			t.Errorf("begun after it failed: %+v", e)
		}
		a.call("PUT", "/v1/effects/x?id=never", "x").want(t, 404, "not_found")
	})
}

// Claim: a message that is sent twice with one id is delivered once, and wakes a waiting receiver.
func TestMessages(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		type inbox struct {
			Messages []struct {
				Number  uint64
				Payload string
				Labels  map[string]string
			}
		}
		var got inbox
		if a.call("GET", "/v1/messages/x", "").want(t, 200, "").decode(t, &got); len(got.Messages) != 0 {
			t.Errorf("an empty inbox has %+v", got)
		}
		came := make(chan inbox)
		go func() {
			var got inbox
			a.call("GET", "/v1/messages/x?wait_ms=60000", "").decode(t, &got)
			came <- got
		}()
		const session = "/v1/messages/x?session=000102030405060708090a0b0c0d0e0f&sequence="
		for attempt := 1; attempt <= 3; attempt++ {
			a.call("POST", session+"1", "hello", "Hawser-Label: kind=greeting", fmt.Sprint("Hawser-Attempt: ", attempt)).want(t, 201, "")
		}
		if got := <-came; len(got.Messages) != 1 || got.Messages[0].Payload != "hello" || got.Messages[0].Labels["kind"] != "greeting" {
			t.Errorf("came %+v", got)
		}
		a.call("POST", session+"2", "again").want(t, 201, "")
		for range 2 {
			a.call("DELETE", "/v1/sessions/000102030405060708090a0b0c0d0e0f", "").want(t, 204, "")
		}
		a.call("POST", session+"3", "too late").want(t, 409, "refused")
		a.call("POST", "/v1/messages/x", "from curl").want(t, 201, "")
		if a.call("GET", "/v1/messages/x?after=<m1>", "").want(t, 200, "").decode(t, &got); len(got.Messages) != 2 || got.Messages[1].Payload != "from curl" {
			t.Errorf("after the first: %+v", got)
		}
		a.call("POST", "/v1/messages/nobody", "x").want(t, 404, "not_found")
	})
}

// Claim: if another caller ends a claim, the owner's next renewal reports the loss and its reason.
// The lease stays open.
func TestRenew_TellsWhatWasTakenAway(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		lease := a.lease("60000")
		a.call("POST", "/v1/claims/x?lease="+lease, "").want(t, 200, "")
		a.call("POST", "/v1/open/x", `{"reason":"by hand"}`).want(t, 204, "")
		var renewed struct {
			Lost []struct{ Lease, Kind, Name, Reason string }
		}
		a.call("POST", "/v1/renew", fmt.Sprintf(`{"leases":[%q]}`, lease)).want(t, 200, "").decode(t, &renewed)
		if len(renewed.Lost) != 1 || renewed.Lost[0].Lease != lease || renewed.Lost[0].Kind != "claim" || renewed.Lost[0].Name != "x" ||
			!strings.Contains(renewed.Lost[0].Reason, "by hand") {
			t.Errorf("renewed: %+v", renewed)
		}
		a.call("POST", "/v1/claims/x?lease="+lease, "").want(t, 409, "ownership_lost") // the lease must release the lost claim before it can claim again
		a.call("DELETE", "/v1/claims/x?lease="+lease, "").want(t, 204, "")
		a.call("POST", "/v1/claims/x?lease="+lease, "").want(t, 200, "")
	})
}
