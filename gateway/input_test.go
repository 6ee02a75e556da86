// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a request that omits a setting or contains a garbled name changes nothing. A byte order
// mark is accepted.
func TestInput_AbsentSettingsAndGarbledNames(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("POST", "/v1/save-all", "\ufeff{\"agent\":\"a\",\"size\":1}\r\nx").want(t, http.StatusCreated, "")
		a.call("POST", "/v1/pin/a", "\ufeff"+`{"version":<v1>,"pinned":true}`).want(t, http.StatusOK, "")
		for _, r := range [][4]string{
			{"PUT", "/v1/access/enforced", `{"enforced":null}`, "is missing"},
			{"PUT", "/v1/limits", "", "no field is set"},
			{"PUT", "/v1/limits?identity=", `{"streams":1}`, "is empty"},
			{"DELETE", "/v1/limits?identity=", "", "is empty"},
			{"PUT", "/v1/retention", "{}", "no field is set"},
			{"POST", "/v1/pin/a", `{"version":<v1>}`, "is missing"},
			{"POST", "/v1/save-all", "{\"agent\":\"a\"}\n", "is missing"},
			{"POST", "/v1/save-all", "{\"agent\":\"a\",\"size\":1}}\nx", "data after the value"},
			{"POST", "/v1/save-all", "{\"agent\":\"J\xf6rg\",\"size\":1}\nx", "not UTF-8"},
			{"POST", "/v1/save-all", "{\"agent\":\"J\\udcf6rg\",\"size\":1}\nx", "surrogate"},
			{"PUT", "/v1/state/J%F6rg", "x", "not UTF-8"},
		} {
			if got := a.call(r[0], r[1], r[2]).want(t, http.StatusBadRequest, "invalid"); !strings.Contains(got.body, r[3]) {
				t.Errorf("%q: %s", r, got.body)
			}
		}
		a.call("PUT", "/v1/state/a", "y", "Hawser-Label: who=J%F6rg").want(t, http.StatusBadRequest, "invalid")
		var list struct{ Versions []struct{ Pinned bool } }
		if a.call("GET", "/v1/versions/a", "").decode(t, &list); len(list.Versions) != 1 || !list.Versions[0].Pinned {
			t.Errorf("the versions have changed: %+v", list)
		}
	})
}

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
