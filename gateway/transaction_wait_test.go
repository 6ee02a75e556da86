// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a read of a transaction with wait_ms returns at the decision, at the end of the wait, or at once
// for another attempt. The decisions of other transactions do not end it. The test uses virtual time.
func TestShowTransaction_WaitsForDecision(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		a, reader := serve(t, c, 0), serve(t, c, 1)
		a.call("PUT", "/v1/state/alice", "100").want(t, 201, "")
		var h held
		a.call("POST", "/v1/claims/alice?lease="+a.lease("60000"), "").want(t, 200, "").decode(t, &h)
		for _, id := range []string{"first", "second", "third"} {
			timeout := time.Minute
			if id == "third" {
				timeout = 30 * time.Second
			}
			body := fmt.Sprintf(`{"id":%q,"deadline":%q,"participants":[{"agent":"alice"}]}`, id, time.Now().Add(timeout).Format(time.RFC3339))
			go func() { _, _ = a.try(t.Context(), "POST", "/v1/transactions", body) }() // the reads check the outcomes
			time.Sleep(time.Second)
		}
		var d duties
		a.call("GET", "/v1/votes/alice", "").want(t, 200, "").decode(t, &d)

		// check begins a read, and returns a function that checks its state and its duration in whole seconds.
		check := func(target, wantState string, wantSeconds int) func() {
			var got answer
			var err error
			var took time.Duration
			began, done := time.Now(), make(chan struct{})
			go func() {
				defer close(done)
				got, err = reader.try(t.Context(), "GET", "/v1/transactions/"+target, "")
				took = time.Since(began)
			}()
			return func() {
				t.Helper()
				<-done
				if err != nil {
					t.Fatal(err)
				}
				var shown struct{ State string }
				got.want(t, 200, "").decode(t, &shown)
				if shown.State != wantState {
					t.Errorf("%s: got the state %s, want %s", target, shown.State, wantState)
				}
				if seconds := int(took / time.Second); seconds != wantSeconds {
					t.Errorf("%s: took %s, want %d s", target, took, wantSeconds)
				}
			}
		}
		reader.call("GET", "/v1/transactions/missing?wait_ms=60000", "").want(t, 404, "not_found")
		check("first", "PENDING", 0)()
		check("first?wait_ms=1", "PENDING", 0)()
		check("first?wait_ms=2000", "PENDING", 2)()
		check(fmt.Sprintf("first?wait_ms=60000&attempt=%d", d.Turn.Attempt+1), "PENDING", 0)()

		first := check(fmt.Sprintf("first?wait_ms=60000&attempt=%d", d.Turn.Attempt), "COMMITTED", 3)
		second := check("second?wait_ms=60000", "ABORTED", 1)
		time.Sleep(time.Second)
		a.call("DELETE", "/v1/transactions/second?reason=test", "").want(t, 200, "")
		time.Sleep(2 * time.Second)
		a.call("POST", "/v1/votes/alice?txn=first", `{"yes":true}`, "Hawser-Fence: "+h.Fence).want(t, 204, "")
		first()
		second()
		check("first?wait_ms=60000", "COMMITTED", 0)()

		var expired struct{ State string }
		reader.call("GET", "/v1/transactions/third?wait_ms=60000", "").want(t, 200, "").decode(t, &expired)
		if expired.State != "ABORTED" {
			t.Errorf("after the deadline: got the state %s, want ABORTED", expired.State)
		}
	})
}

// Claim: with Decision-Wait, a slow transaction's request returns as pending, and its repeat gets the decision. The
// header is ignored if a repeat would begin another transaction, or could arrive after the deadline.
func TestTransact_DecisionWait(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/alice", "100").want(t, 201, "")
		var h held
		a.call("POST", "/v1/claims/alice?lease="+a.lease("60000"), "").want(t, 200, "").decode(t, &h)

		began := time.Now()
		body := fmt.Sprintf(`{"id":"slow","deadline":%q,"participants":[{"agent":"alice"}]}`, began.Add(time.Minute).Format(time.RFC3339))
		check := func(wait, wantState string, wantSeconds int) {
			t.Helper()
			var shown struct{ State string }
			a.call("POST", "/v1/transactions", body, "Decision-Wait: "+wait).want(t, 200, "").decode(t, &shown)
			if seconds := int(time.Since(began) / time.Second); shown.State != wantState || seconds != wantSeconds {
				t.Errorf("got %s after %d s, want %s after %d s", shown.State, seconds, wantState, wantSeconds)
			}
		}
		check("1", "PENDING", 0)
		check("2000", "PENDING", 2)
		check("2000", "PENDING", 4)
		a.call("POST", "/v1/votes/alice?txn=slow", `{"yes":true}`, "Hawser-Fence: "+h.Fence).want(t, 204, "")
		check("2000", "COMMITTED", 4)

		a.call("POST", "/v1/transactions", `{"participants":[{"agent":"alice"}]}`, "Decision-Wait: 2000").want(t, 409, "txn_aborted")
		body = fmt.Sprintf(`{"id":"late","deadline":%q,"participants":[{"agent":"alice"}]}`, time.Now().Add(2500*time.Millisecond).Format(time.RFC3339Nano))
		a.call("POST", "/v1/transactions", body, "Decision-Wait: 2000").want(t, 409, "txn_aborted")
	})
}
