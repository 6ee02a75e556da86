// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"testing"
)

type streamed struct{ n int }

func (s *streamed) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, s.n) }

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error { return json.UnmarshalDecode(d, &s.n) }

// Claim: an unexported field that the methods of Go 1.27 store is no loss.
func TestChecker_MarshalJSONTo(t *testing.T) {
	if err := CheckState(&streamed{1}, []byte("1")); err != nil {
		t.Error(err)
	}
}
