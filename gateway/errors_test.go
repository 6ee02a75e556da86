// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: every hawser.Code has a unique name, an error status and retry advice, and the response
// contains all three.
func TestProblem_EveryCode(t *testing.T) {
	names := map[string]hawser.Code{}
	for _, code := range hawser.Codes() {
		w := httptest.NewRecorder()
		fail(w, httptest.NewRequest(http.MethodGet, "/", nil), fmt.Errorf("around it: %w", &hawser.Error{Code: code, Msg: "why"}))
		var p problem
		if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
			t.Fatalf("%s: %v", code, err)
		}
		if other, taken := names[p.Code]; taken || p.Code == "" {
			t.Errorf("%s has the name %q, which is that of %s", code, p.Code, other)
		}
		names[p.Code] = code
		if w.Code < 400 || w.Code != p.Status || p.Title == "" || p.Detail == "" || w.Header().Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s: status %d, %+v", code, w.Code, p)
		}
		if want := advice[code.Retry()]; p.Retry != want && code != hawser.CodeDeadline && code != hawser.CodeCanceled {
			t.Errorf("%s: retry %q, want %q", code, p.Retry, want)
		}
		if want := p.Code + "; retry=" + p.Retry; w.Header().Get("Hawser-Error") != want {
			t.Errorf("%s: header %q, want %q", code, w.Header().Get("Hawser-Error"), want)
		}
	}
	if len(names) != len(faults) {
		t.Errorf("%d codes, %d faults", len(names), len(faults))
	}
}
