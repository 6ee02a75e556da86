// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: each save of a request succeeds or fails on its own, and a retry saves nothing again.
func TestSaveEach(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const key = `"Idempotency-Key":"000102030405060708090a0b0c0d0e0f"`
		body := part(`"agent":"x","headers":{"If-None-Match":"*","Hawser-Label":"n=1",`+key+`}`, "one\n\xff") +
			part(aged.Expand(`"agent":"y","headers":{"If-Match":"<v7>"}`), "two") +
			part(`"agent":"z","headers":{"Hawser-Fance":"1"}`, "three") +
			part(`"agent":"//"`, "four")
		for attempt := 1; attempt <= 2; attempt++ {
			var out struct {
				Results []struct {
					Version version
					Problem struct{ Code string }
				}
			}
			a.call("POST", "/v1/save-each?namespace=n", body, fmt.Sprint("Hawser-Attempt: ", attempt)).want(t, 200, "").decode(t, &out)
			got := ""
			for _, r := range out.Results {
				got += fmt.Sprintf("%d%s%s,", r.Version.Version, r.Version.Labels["n"], r.Problem.Code)
			}
			if want := aged.Expand("<v1>1,0conflict,0invalid,0invalid,"); got != want {
				t.Errorf("attempt %d: got %s, want %s", attempt, got, want)
			}
		}
		if got := a.call("GET", "/v1/state/x?namespace=n", "").want(t, 200, ""); got.body != "one\n\xff" {
			t.Errorf("restored %q", got.body)
		}
		good := part(`"agent":"w"`, "")
		for _, bad := range []string{"", good + "{", strings.Repeat(good, 65)} {
			a.call("POST", "/v1/save-each", bad).want(t, 400, "invalid")
		}
		a.call("GET", "/v1/state/w", "").want(t, 404, "not_found")
	})
}
