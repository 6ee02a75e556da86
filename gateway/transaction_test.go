// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

type duties struct {
	Turn struct {
		Txn     string
		Attempt uint64
	}
	Payload string
	Head    uint64
	Decided []struct{ Txn, State string }
}

// Claim: owners can vote over HTTP through other nodes than the one that the initiator uses. If all
// owners vote yes, the state in each vote becomes that agent's next version, and retries do not
// cause a second decision. A single no vote aborts the transaction for all agents. A participant
// that must acknowledge the decision is reminded until it does.
func TestVotes(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		asks, a := serve(t, c, 0), serve(t, c, 1)
		fence := map[string]string{}
		for _, name := range []string{"alice", "bob"} {
			var h held
			a.call("PUT", "/v1/state/"+name, "100").want(t, 201, "")
			a.call("POST", "/v1/claims/"+name+"?lease="+a.lease("60000"), "").want(t, 200, "").decode(t, &h)
			fence[name] = "Hawser-Fence: " + h.Fence
		}
		wait := func(name string) (d duties) {
			t.Helper()
			a.call("GET", "/v1/votes/"+name+"?wait_ms=60000", "").want(t, 200, "").decode(t, &d)
			return d
		}
		begin := func(id string) chan answer {
			decided := make(chan answer, 1)
			body := fmt.Sprintf(`{"id":%q,"deadline":%q,"participants":[{"agent":"alice","payload":"-30"},{"agent":"bob","payload":"30"}]}`,
				id, time.Now().Add(5*time.Minute).Format(time.RFC3339))
			go func() {
				got, err := asks.try(t.Context(), "POST", "/v1/transactions", body)
				if err != nil {
					t.Error(err)
				}
				decided <- got
			}()
			return decided
		}

		decided := begin("move")
		if d := wait("alice"); d.Turn.Txn != "move" || d.Payload != "-30" || d.Head != aged.Version(1) {
			t.Fatalf("alice hears %+v", d)
		}
		a.call("PUT", "/v1/votes/alice?txn=move", "70", `If-Match: "<v1>"`).want(t, 409, "fenced")
		a.call("PUT", "/v1/votes/alice?txn=move", "70", fence["alice"]).want(t, 400, "invalid")
		a.call("PUT", "/v1/votes/alice?txn=move", "70", fence["alice"], `If-Match: "<v7>"`).want(t, 412, "conflict")
		for range 2 { // the first answer may have been lost
			a.call("PUT", "/v1/votes/alice?txn=move&acknowledges=true", "70", fence["alice"], `If-Match: "<v1>"`, "Idempotency-Key: "+strings.Repeat("5", 32)).want(t, 204, "")
		}
		var d duties
		if a.call("GET", "/v1/votes/alice", "").want(t, 200, "").decode(t, &d); d.Turn.Txn != "" || len(d.Decided) != 0 {
			t.Errorf("alice has voted, and hears %+v", d)
		}
		a.call("PUT", "/v1/state/alice", "0", fence["alice"]).want(t, 409, "txn_locked")
		wait("bob")
		a.call("PUT", "/v1/votes/bob?txn=move", "130", fence["bob"], `If-Match: "<v1>"`, "Hawser-Label: for=alice").want(t, 204, "")
		if got := (<-decided).want(t, 200, ""); !strings.Contains(got.body, `"state":"COMMITTED"`) {
			t.Errorf("decided: %s", got.body)
		}
		for name, want := range map[string]string{"alice": "70", "bob": "130"} {
			if got := a.call("GET", "/v1/state/"+name, "").want(t, 200, ""); got.body != want {
				t.Errorf("%s has %s, want %s", name, got.body, want)
			}
		}
		a.call("GET", "/v1/state/bob?label=for=alice", "").want(t, 200, "")
		if d := wait("alice"); len(d.Decided) != 1 || d.Decided[0].Txn != "move" || d.Decided[0].State != "COMMITTED" {
			t.Errorf("after the decision alice hears %+v", d)
		}
		a.call("DELETE", "/v1/votes/alice?txn=move", "", fence["alice"]).want(t, 409, "refused") // acknowledging an abort is rejected, because the transaction was committed
		a.call("DELETE", "/v1/votes/alice?txn=move&committed=true", "", fence["alice"]).want(t, 204, "")

		decided = begin("again")
		if d := wait("bob"); d.Turn.Txn != "again" || d.Head != aged.Version(2) || len(d.Decided) != 0 {
			t.Errorf("bob hears %+v", d)
		}
		a.call("POST", "/v1/votes/bob?txn=again", `{"yes":true}`, fence["bob"]).want(t, 204, "")
		a.call("POST", "/v1/votes/alice?txn=again", `{}`, fence["alice"]).want(t, 400, "invalid")
		a.call("POST", "/v1/votes/alice?txn=again", `{"reason":"no funds"}`, fence["alice"]).want(t, 204, "")
		if got := (<-decided).want(t, 409, "txn_aborted"); !strings.Contains(got.body, "no funds") {
			t.Errorf("aborted: %s", got.body)
		}
	})
}

// Claim: an operator can acknowledge a decision on behalf of an agent that is gone, and the audit
// log records the operator and the reason. This is rejected while the agent has an owner.
func TestResolveTransaction(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		lease := a.lease("60000")
		var h held
		a.call("PUT", "/v1/state/alice", "100").want(t, 201, "")
		a.call("POST", "/v1/claims/alice?lease="+lease, "").want(t, 200, "").decode(t, &h)
		decided := make(chan answer, 1)
		go func() {
			got, err := a.try(t.Context(), "POST", "/v1/transactions",
				fmt.Sprintf(`{"id":"move","deadline":%q,"participants":[{"agent":"alice"}]}`, time.Now().Add(5*time.Minute).Format(time.RFC3339)))
			if err != nil {
				t.Error(err)
			}
			decided <- got
		}()
		a.call("GET", "/v1/votes/alice?wait_ms=60000", "").want(t, 200, "")
		a.call("POST", "/v1/votes/alice?txn=move", `{"yes":true,"acknowledges":true}`, "Hawser-Fence: "+h.Fence).want(t, 204, "")
		(<-decided).want(t, 200, "")

		const body = `{"agent":"alice","reason":"moved by hand"}`
		a.call("POST", "/v1/transactions/move", body).want(t, 409, "refused")
		a.call("DELETE", "/v1/leases/"+lease, "").want(t, 204, "")
		if got := a.call("GET", "/v1/waiting", "").want(t, 200, ""); !strings.Contains(got.body, `"kind":"transaction","agent":"alice","id":"move"`) {
			t.Errorf("there waits %s", got.body)
		}
		a.call("POST", "/v1/transactions/move", `{"agent":"alice","reason":" "}`).want(t, 400, "invalid")
		a.call("POST", "/v1/transactions/other", body).want(t, 404, "not_found")
		if got := a.call("POST", "/v1/transactions/move", body).want(t, 200, ""); !strings.Contains(got.body, `"acknowledged":true`) {
			t.Errorf("resolved: %s", got.body)
		}
		if got := a.call("GET", "/v1/waiting", "").want(t, 200, ""); !strings.Contains(got.body, `"waiting":[]`) {
			t.Errorf("there still waits %s", got.body)
		}
		if got := a.call("GET", "/v1/audit", "").want(t, 200, ""); !strings.Contains(got.body, "moved by hand") {
			t.Errorf("the audit trail has %s", got.body)
		}
	})
}

// Claim: a request for another attempt of a transaction changes nothing. A reported failure is no
// vote, and the timeout names it.
func TestVotes_AttemptsAndFailures(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/alice", "100").want(t, 201, "")
		decided := make(chan answer, 1)
		go func() {
			got, err := a.try(t.Context(), "POST", "/v1/transactions", `{"id":"move","once":true,"participants":[{"agent":"alice"}]}`)
			if err != nil {
				t.Error(err)
			}
			decided <- got
		}()
		var d duties
		a.call("GET", "/v1/votes/alice?wait_ms=60000", "").want(t, 200, "").decode(t, &d)
		const target = "alice?txn=move&attempt="
		own, other := fmt.Sprint(target, d.Turn.Attempt), fmt.Sprint(target, d.Turn.Attempt+1)
		a.call("POST", "/v1/vote-failures/"+own, `{"reason":"the bank is down"}`).want(t, 204, "")
		a.call("POST", "/v1/vote-failures/"+other, `{"reason":"late"}`).want(t, 404, "not_found")
		a.call("POST", "/v1/votes/"+other, `{"yes":true}`).want(t, 404, "not_found")
		a.call("PUT", "/v1/votes/"+other, "70", `If-Match: "1"`).want(t, 404, "not_found")
		a.call("DELETE", "/v1/votes/"+other, "").want(t, 404, "not_found")
		if got := (<-decided).want(t, 409, "txn_aborted"); !strings.Contains(got.body, "the bank is down") {
			t.Errorf("aborted: %s", got.body)
		}
	})
}
