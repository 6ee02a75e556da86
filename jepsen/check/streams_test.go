// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: the checker accepts a correct stream, and rejects each kind of fault. Each event is
// "type:step:value".
func TestStreams(t *testing.T) {
	const good = "chunk:turn-1:a 0 1,reset:turn-1:,chunk:s:b 0 3,reset:s:,chunk:s:c 0 3,chunk:s:c 1 3,chunk:turn-2:d 0 5,commit:turn-2:"
	writes := []history.Op{
		{Kind: history.Stream, Values: []string{"c"}, Number: 2, Outcome: history.OK},
		{Kind: history.Stream, Values: []string{"old"}, Number: 1, Deposed: true},
		{Kind: history.Turn, Value: "d", Number: 1, Version: 7},
	}
	events := func(reader, list string) (ops []history.Op) {
		for i, event := range strings.Split(list, ",") {
			parts := strings.Split(event, ":")
			ops = append(ops, history.Op{Kind: history.Streamed, To: reader, Number: uint64(i), Reason: parts[0], Key: parts[1], Value: parts[2], Version: 7})
		}
		return ops
	}
	if v := Streams(slices.Concat(writes, events(FinalReader, good), events("r", good)[:3])); !v.Good() {
		t.Fatalf("%+v", v)
	}
	if Streams(slices.Concat(writes, events(FinalReader, good), events("r", good)[1:])).Good() {
		t.Error("a reader with a gap was accepted")
	}
	for _, change := range [][2]string{
		{"reset:turn-1:,", ""},
		{"reset:s:,", ""},
		{"chunk:s:c 1 3,", ""},
		{"chunk:s:c 1 3,", "chunk:s:c 1 3,chunk:s:c 1 3,"},
		{"chunk:s:c 1 3,", "chunk:s:c 1 3,reset:s:,"},
		{"chunk:s:c 1 3,", "chunk:s:c 1 3,chunk:t:old 0 3,"},
		{"d 0 5", "d 0 2"},
		{"commit:", "reset:"},
	} {
		if Streams(slices.Concat(writes, events(FinalReader, strings.Replace(good, change[0], change[1], 1)))).Good() {
			t.Errorf("the change %q was accepted", change)
		}
	}
}

// Claim: a saved turn may be missing only if its own writer has reported a full stream, and the page
// then shows no part of it.
func TestStreams_DroppedTurn(t *testing.T) {
	for _, c := range []struct {
		dropped, end string
		isGood       bool
	}{
		{"a", "reset", true},
		{"b", "reset", false},
		{"a", "commit", false},
	} {
		v := Streams([]history.Op{
			{Kind: history.Turn, Value: "a", Number: 2, Version: 7},
			{Kind: history.Dropped, Value: c.dropped},
			{Kind: history.Streamed, To: FinalReader, Number: 1, Reason: "chunk", Key: "turn-1", Value: Chunk("a", 0, 1)},
			{Kind: history.Streamed, To: FinalReader, Number: 2, Reason: c.end, Key: "turn-1", Version: 7},
		})
		if v.Good() != c.isGood {
			t.Errorf("%+v: %+v", c, v)
		}
	}
}
