// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: over HTTP, a step's transaction commits once until a save forgets it. A save that keeps the
// commits forgets only the scopes that it names.
func TestStepTransaction(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/payer", "1").want(t, 201, "")
		a.call("PUT", "/v1/state/shop", "1").want(t, 201, "")
		var h held
		a.call("POST", "/v1/claims/payer?lease="+a.lease("600000"), "").want(t, 200, "").decode(t, &h)
		after := h.Head
		request := func(scope string) string {
			return fmt.Sprintf(`{"participants":[{"agent":"shop"}],"step":{"agent":"payer","fence":%q,"after":%d,"scope":%q}}`, h.Fence, after, scope)
		}
		pay := func(scope string) (id string) {
			var paying sync.WaitGroup
			defer paying.Wait()
			paying.Go(func() {
				if got, err := a.try(t.Context(), "POST", "/v1/transactions", request(scope)); err != nil || !strings.Contains(got.body, "COMMITTED") {
					t.Errorf("the payment in %q: %s, %v", scope, got.body, err)
				}
			})
			var duties struct{ Turn struct{ Txn string } }
			a.call("GET", "/v1/votes/shop?wait_ms=5000", "").want(t, 200, "").decode(t, &duties)
			a.call("POST", "/v1/votes/shop?txn="+duties.Turn.Txn, `{"yes":true}`).want(t, 204, "")
			return duties.Turn.Txn
		}
		repeat := func(scope, want string) {
			var got struct {
				Txn      string
				Repeated bool
			}
			a.call("POST", "/v1/transactions", request(scope)).want(t, 200, "").decode(t, &got)
			if got.Txn != want || !got.Repeated {
				t.Errorf("the repeat in %q got %+v, want the commit %s", scope, got, want)
			}
		}
		save := func(headers ...string) {
			a.call("PUT", "/v1/state/payer", "2", append(headers, "Hawser-Fence: "+h.Fence)...).want(t, 201, "")
		}

		first, second := pay("effect/a,b"), pay("effect/c")
		save("Keep-Commits: true")
		repeat("effect/a,b", first)
		save("Keep-Commits: true", "Forget-Scope: other, effect%2Fa%2Cb")
		repeat("effect/c", second)
		a.call("POST", "/v1/transactions", request("effect/a,b")).want(t, 412, "conflict")
		after += 2
		pay("effect/a,b")

		save()
		a.call("POST", "/v1/transactions", request("effect/c")).want(t, 412, "conflict")
		after++
		pay("effect/c")
		a.call("POST", "/v1/transactions", request("")).want(t, 400, "invalid")
	})
}
