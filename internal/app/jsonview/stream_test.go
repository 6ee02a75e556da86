// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview_test

import (
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// An event stays on one line for a reader that splits lines at all Unicode line breaks.
func TestAppendStreamEvent_EscapesLineBreaks(t *testing.T) {
	e := &hawser.StreamEvent{Type: hawser.StreamChunk, Step: "s\u0085", Value: []byte("\"é\u0085\u2028\u2029\"")}
	const want = `data: {"type":"chunk","step":"s\u0085","value":"é\u0085\u2028\u2029"}`
	if got := string(jsonview.AppendStreamEvent([]byte("data: "), e, false)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
