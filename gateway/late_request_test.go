// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the retry of a yes vote gets a final error once the transaction has ended, because released
// clients repeat a vote until they get one.
func TestVotes_RetryAfterTheEnd(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/alice", "100").want(t, 201, "")
		deadline := time.Now().Add(time.Second).Format(time.RFC3339Nano)
		a.call("POST", "/v1/transactions", fmt.Sprintf(`{"id":"expired","deadline":%q,"participants":[{"agent":"alice"}]}`, deadline)).want(t, 409, "txn_aborted")

		for _, txn := range []string{"expired", "forgotten"} {
			got := a.call("PUT", "/v1/votes/alice?txn="+txn, "70", `If-Match: "<v1>"`, "Idempotency-Key: "+strings.Repeat("5", 32), "Hawser-Attempt: 2")
			var problem struct{ Code string }
			got.decode(t, &problem)
			if problem.Code != "refused" && problem.Code != "not_found" {
				t.Errorf("%s: got %s, want refused or not_found", txn, got.body)
			}
		}
	})
}

// Claim: a purge with If-Deleted removes a deleted thread with its subgraphs, and spares a new agent
// with the same name.
func TestDelete_IfDeleted(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for _, name := range []string{"chat", "chat/a"} {
			a.call("PUT", "/v1/state/"+name, "{}", "Content-Type: "+layout.CheckpointType).want(t, 201, "")
		}
		a.call("DELETE", "/v1/state/chat", "").want(t, 204, "")
		a.call("DELETE", "/v1/state/chat?purge=true", "", "If-Deleted: true").want(t, 204, "")
		for _, name := range []string{"chat", "chat/a"} {
			a.call("POST", "/v1/undelete/"+name, "").want(t, 404, "not_found")
		}

		a.call("PUT", "/v1/state/chat", "new").want(t, 201, "")
		a.call("DELETE", "/v1/state/chat?purge=true", "", "If-Deleted: true").want(t, 412, "conflict")
		a.call("GET", "/v1/state/chat", "").want(t, 200, "")
	})
}

// Claim: a resolution that names its attempt cannot resolve the next attempt. Its own retry succeeds.
func TestResolve_IfAttempt(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		const retry, done = `{"id":"pay","state":"retry","reason":"r"}`, `{"id":"pay","state":"done","reason":"r"}`
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		a.call("POST", "/v1/effects/x?id=pay", "").want(t, 200, "")
		a.call("POST", "/v1/resolve/x", retry, "If-Attempt: 1", "Idempotency-Key: mine").want(t, 200, "")
		a.call("POST", "/v1/effects/x?id=pay", "").want(t, 200, "")

		a.call("POST", "/v1/resolve/x", retry, "If-Attempt: 1", "Idempotency-Key: mine", "Hawser-Attempt: 2").want(t, 200, "")
		a.call("POST", "/v1/resolve/x", retry, "If-Attempt: 1", "Idempotency-Key: other").want(t, 409, "refused")
		a.call("POST", "/v1/resolve/x", done, "If-Attempt: 1").want(t, 409, "refused")
		a.call("POST", "/v1/resolve/x", done, "If-Attempt: -1").want(t, 400, "invalid")
		var found struct{ Effects []struct{ State string } }
		a.call("GET", "/v1/effects/x?id=pay", "").want(t, 200, "").decode(t, &found)
		if state := found.Effects[0].State; state != "open" {
			t.Errorf("the second attempt is %s, want open", state)
		}
		a.call("POST", "/v1/resolve/x", done, "If-Attempt: 2").want(t, 200, "")
	})
}
