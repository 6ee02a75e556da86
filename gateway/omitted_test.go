// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"testing"

	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: the node accepts requests without the keys that openapi.json marks as optional.
func TestBodies_OptionalKeysMayBeOmitted(t *testing.T) {
	a := serve(t, hawsertest.StartCluster(t, 1), 0)
	a.call("PUT", "/v1/state/a", "{}").want(t, 201, "")
	for _, r := range [][3]string{
		{"PUT", "/v1/limits", `{"agents": 100}`},
		{"PUT", "/v1/limits", `{"saves": 100}`},
		{"PUT", "/v1/retention", `{"keep_last": 3}`},
		{"PUT", "/v1/retention", `{"keep_within": "1h"}`},
		{"POST", "/v1/access/tokens", `{"identity": "x"}`},
		{"POST", "/v1/fork/b", `{"from": {"agent": "a"}}`},
		{"POST", "/v1/states", `{"get": [{"agent": "a"}]}`},
		{"POST", "/v1/states", `{}`},
		{"POST", "/v1/renew", `{}`},
		{"POST", "/v1/open/a", `{}`},
		{"PUT", "/v1/quarantine/a", `{}`},
		{"DELETE", "/v1/quarantine/a", `{}`},
	} {
		if got := a.call(r[0], r[1], r[2]); got.StatusCode/100 != 2 {
			t.Errorf("%s: %s %s", r, got.Status, got.body)
		}
	}
}
