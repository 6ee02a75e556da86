// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: a second value for a label or a digest is rejected, in every form.
func TestLabels_SecondValueIsRejected(t *testing.T) {
	a := serve(t, hawsertest.StartCluster(t, 1), 0)
	a.call("PUT", "/v1/state/a", "{}", "Hawser-Label: step=1, step=1").want(t, 201, "")
	sum := func(letter string) string { return "sha-256=:" + strings.Repeat(letter, 42) + "A=:" }
	for _, got := range []answer{
		a.call("PUT", "/v1/state/a", "{}", "Hawser-Label: step=1,step=2"),
		a.call("PUT", "/v1/state/a", "{}", "Hawser-Label: step=1", "Hawser-Label: st%65p="),
		a.call("POST", "/v1/messages/a", "x", "Hawser-Label: step=1", "Hawser-Label: step=2"),
		a.call("GET", "/v1/state/a?label=step=2&label=step=1", ""),
		a.call("GET", "/v1/versions/a?label=step=2&label=step=1", ""),
		a.call("PUT", "/v1/state/a", "{}", "Repr-Digest: "+sum("B")+", "+sum("C")),
	} {
		if got.want(t, 400, "invalid"); !strings.Contains(got.body, "is given twice") {
			t.Errorf("%s %s: %s", got.Request.Method, got.Request.URL, got.body)
		}
	}
}
