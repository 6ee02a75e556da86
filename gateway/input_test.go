// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a request that leaves a setting out, or garbles a name, changes nothing. A byte order mark is no fault.
func TestInput_AbsentSettingsAndGarbledNames(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("POST", "/v1/save-all", "\ufeff{\"agent\":\"a\",\"size\":1}\r\nx").want(t, http.StatusCreated, "")
		a.call("POST", "/v1/pin/a", "\ufeff"+`{"version":1,"pinned":true}`).want(t, http.StatusOK, "")
		for _, r := range [][4]string{
			{"PUT", "/v1/access/enforced", `{"enforced":null}`, "is missing"},
			{"PUT", "/v1/limits", "", "sets nothing"},
			{"PUT", "/v1/limits?identity=", `{"streams":1}`, "is empty"},
			{"DELETE", "/v1/limits?identity=", "", "is empty"},
			{"PUT", "/v1/retention", "{}", "sets nothing"},
			{"POST", "/v1/pin/a", `{"version":1}`, "is missing"},
			{"POST", "/v1/save-all", "{\"agent\":\"a\"}\n", "is missing"},
			{"POST", "/v1/save-all", "{\"agent\":\"a\",\"size\":1}}\nx", "more after"},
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
