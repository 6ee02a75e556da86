// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: StreamTable writes a long table incrementally, with aligned columns and one row per agent.
// If a short list ends with an error, nothing is written. An empty list prints only the header.
func TestStreamTable(t *testing.T) {
	var out bytes.Buffer
	env, most := &cmdutil.Env{Stdout: &out}, 0
	all := cmdtest.Seq(nil, cmdtest.ManyAgents(5*cmdutil.RowsPerBatch)...)
	err := cmdutil.StreamTable(env, func(yield func(hawser.Agent, error) bool) {
		read := 0
		for a, err := range all {
			read++
			most = max(most, read-bytes.Count(out.Bytes(), []byte("\n")))
			if !yield(a, err) {
				return
			}
		}
	}, AgentColumns)
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if err != nil || len(lines) != 5*cmdutil.RowsPerBatch+1 || most > cmdutil.RowsPerBatch {
		t.Errorf("%d lines, at most %d rows held, %v", len(lines), most, err)
	}
	head := strings.Index(lines[0], "HEAD")
	for i, line := range lines[1:] {
		if !strings.HasPrefix(line[head:], strconv.Itoa(i)+" ") {
			t.Fatalf("line %d is %q", i+1, line)
		}
	}

	out.Reset()
	failed := errors.New("failed")
	if err := cmdutil.StreamTable(env, cmdtest.Seq(failed, cmdtest.ManyAgents(3)...), AgentColumns); !errors.Is(err, failed) || out.Len() > 0 {
		t.Errorf("%v after %q", err, &out)
	}
	if err := cmdutil.StreamTable(env, cmdtest.Seq[hawser.Agent](nil), AgentColumns); err != nil || !strings.HasPrefix(out.String(), "AGENT  HEAD") {
		t.Errorf("%v after %q", err, &out)
	}
}

// Claim: a sorted list of any length begins with the right items, and the sort is stable.
func TestSortedHead(t *testing.T) {
	items := func(yield func(int, error) bool) {
		for i := range 5000 {
			if !yield(i, nil) {
				return
			}
		}
	}
	byTens := func(a, b int) int { return b/10 - a/10 }
	for limit, want := range map[int]int{3: 4, 0: 5000, 6000: 5000} {
		var got []int
		for item, err := range sortedHead(limit, items, byTens) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, item)
		}
		if len(got) != want || !slices.Equal(got[:4], []int{4990, 4991, 4992, 4993}) {
			t.Errorf("limit %d: %d items, beginning with %v", limit, len(got), got[:4])
		}
	}
}
