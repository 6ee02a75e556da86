// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: over HTTP, an id with once needs no deadline and commits once. The log lists it, and its
// settings can be changed one at a time.
func TestTransactionLog(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/alice", "100").want(t, 201, "")
		const order = `{"id":"order","once":true,"participants":[{"agent":"alice"}]}`
		var first sync.WaitGroup
		first.Go(func() {
			if got, err := a.try(t.Context(), "POST", "/v1/transactions", order); err != nil || !strings.Contains(got.body, "COMMITTED") || strings.Contains(got.body, "repeated") {
				t.Errorf("the first call: %s, %v", got.body, err)
			}
		})
		a.call("GET", "/v1/votes/alice?wait_ms=60000", "").want(t, 200, "")
		a.call("POST", "/v1/votes/alice?txn=order", `{"yes":true}`).want(t, 204, "")
		first.Wait()
		for _, c := range []struct{ method, path, body, want string }{
			{"POST", "/v1/transactions", order, `"repeated":true`},
			{"GET", "/v1/transaction-log/entries?agent=alice", "", `"txn":"order"`},
			{"GET", "/v1/transaction-log/entries?since=2200-01-01T00:00:00Z", "", `"transactions":[]`},
			{"GET", "/v1/transaction-log/entries?newest_first=true&outcome=COMMITTED&id_contains=rde&agent=alice", "", `"txn":"order"`},
			{"GET", "/v1/transaction-log/entries?outcome=ABORTED", "", `"transactions":[]`},
			{"GET", "/v1/transaction-log/entries?id_contains=refund", "", `"transactions":[]`},
			{"GET", "/v1/transactions", "", `"txn":"order"`},
			{"GET", "/v1/transactions?open=true", "", `"transactions":[]`},
			{"PUT", "/v1/transaction-log", `{"max_bytes":5000}`, `"keep_ms":604800000,"max_bytes":5000`},
			{"PUT", "/v1/transaction-log", `{"keep_ms":60000}`, `"keep_ms":60000,"max_bytes":5000`},
			{"GET", "/v1/transaction-log", "", `"entries":1`},
		} {
			if got := a.call(c.method, c.path, c.body).want(t, 200, ""); !strings.Contains(got.body, c.want) {
				t.Errorf("%s %s: %s, want %s", c.method, c.path, got.body, c.want)
			}
		}
		a.call("POST", "/v1/transactions", `{"once":true,"participants":[{"agent":"alice"}]}`).want(t, 400, "invalid")
		a.call("GET", "/v1/transaction-log/entries?outcome=PENDING", "").want(t, 400, "invalid")
		a.call("PUT", "/v1/transaction-log", `{"keep_ms":18446744073709551615}`).want(t, 400, "invalid")
	})
}
