// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

// found yields items, followed by the error last unless it is nil.
func found[T any](last error, items ...T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
		}
		if last != nil {
			yield(*new(T), last)
		}
	}
}

func manyAgents(n int) []hawser.Agent {
	agents := make([]hawser.Agent, n)
	for i := range agents {
		agents[i] = hawser.Agent{ID: hawser.AgentID{Namespace: "default", Name: "a\u202e<&>"}, Head: uint64(i)}
	}
	return agents
}

// Claim: a streamed list is byte for byte the same as a list written at once, and a list that ends
// with an error is not valid JSON.
func TestStreamList(t *testing.T) {
	failed := errors.New("failed")
	agents := func(n int, last error) iter.Seq2[hawser.Agent, error] { return found(last, manyAgents(n)...) }
	for n := range 4 {
		var whole, streamed bytes.Buffer
		views := []any{}
		for a := range agents(n, nil) {
			views = append(views, viewAgent(a))
		}
		if err := (&program{stdout: &whole}).writeJSON(views); err != nil {
			t.Fatal(err)
		}
		if err := streamList(&program{stdout: &streamed}, agents(n, nil), viewAgent); err != nil || streamed.String() != whole.String() {
			t.Errorf("%v\n%s, want\n%s", err, &streamed, &whole)
		}
		streamed.Reset()
		if err := streamList(&program{stdout: &streamed}, agents(n, failed), viewAgent); !errors.Is(err, failed) || json.Valid(streamed.Bytes()) {
			t.Errorf("%v after\n%s", err, &streamed)
		}
	}
}

// Claim: a long table is written while it is read, with each agent once and aligned columns. A
// short table that fails writes nothing, and an empty table has its header.
func TestStreamTable(t *testing.T) {
	var out bytes.Buffer
	p, most := &program{stdout: &out}, 0
	all := found(nil, manyAgents(5*rowsAtOnce)...)
	err := streamTable(p, func(yield func(hawser.Agent, error) bool) {
		read := 0
		for a, err := range all {
			read++
			most = max(most, read-bytes.Count(out.Bytes(), []byte("\n")))
			if !yield(a, err) {
				return
			}
		}
	}, agentColumns)
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if err != nil || len(lines) != 5*rowsAtOnce+1 || most > rowsAtOnce {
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
	if err := streamTable(p, found(failed, manyAgents(3)...), agentColumns); !errors.Is(err, failed) || out.Len() > 0 {
		t.Errorf("%v after %q", err, &out)
	}
	if err := streamTable(p, found[hawser.Agent](nil), agentColumns); err != nil || !strings.HasPrefix(out.String(), "AGENT  HEAD") {
		t.Errorf("%v after %q", err, &out)
	}
}

// Claim: a sorted list of any length begins with the right items, and the sort is stable.
func TestFirst(t *testing.T) {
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
		for item, err := range first(limit, items, byTens) {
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
