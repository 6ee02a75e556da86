// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build goexperiment.jsonv2

package roundtrip

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"log/slog"
	"testing"
)

type streamed struct{ n int }

func (s *streamed) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, s.n) }

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error { return json.UnmarshalDecode(d, &s.n) }

// Claim: an unexported field that the methods of Go 1.27 store causes no warning.
func TestChecker_MarshalJSONTo(t *testing.T) {
	got := warned(func(c *Checker, log *slog.Logger) { c.Saved(log, State{Value: &streamed{1}, Data: []byte("1")}) })
	if got != "" {
		t.Errorf("got warnings of %q, want none", got)
	}
}
