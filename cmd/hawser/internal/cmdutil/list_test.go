// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a streamed list is byte for byte the same as a list written at once, and a list that ends
// with an error is not valid JSON.
func TestStreamList(t *testing.T) {
	failed := errors.New("failed")
	agents := func(n int, last error) iter.Seq2[hawser.Agent, error] {
		return cmdtest.Seq(last, cmdtest.ManyAgents(n)...)
	}
	for n := range 4 {
		var whole, streamed bytes.Buffer
		views := []any{}
		for a := range agents(n, nil) {
			views = append(views, NewAgentView(a))
		}
		if err := (&Env{Stdout: &whole}).WriteJSON(views); err != nil {
			t.Fatal(err)
		}
		if err := streamList(&Env{Stdout: &streamed}, agents(n, nil), NewAgentView); err != nil || streamed.String() != whole.String() {
			t.Errorf("%v\n%s, want\n%s", err, &streamed, &whole)
		}
		streamed.Reset()
		if err := streamList(&Env{Stdout: &streamed}, agents(n, failed), NewAgentView); !errors.Is(err, failed) || json.Valid(streamed.Bytes()) {
			t.Errorf("%v after\n%s", err, &streamed)
		}
	}
}

// Claim: a truncated list prints a notice to stderr, and a complete list does not.
func TestTruncate_ReportsOmittedItems(t *testing.T) {
	for _, c := range []struct{ items, limit, want int }{{5, 0, 5}, {5, 5, 5}, {5, 6, 5}, {5, 4, 4}} {
		var told bytes.Buffer
		got := 0
		items, noteOmitted := Truncate(&Env{Stderr: &told}, c.limit, cmdtest.Seq(nil, make([]int, c.items)...))
		for _, err := range items {
			if got++; err != nil {
				t.Fatal(err)
			}
		}
		if told.Len() > 0 {
			t.Errorf("the notice %q precedes the end of the output", &told)
		}
		noteOmitted()
		if got != c.want || (told.Len() > 0) != (c.want < c.items) {
			t.Errorf("%d of %d: %d items, told %q", c.limit, c.items, got, told.String())
		}
	}
}
