// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: a node must return each version that it lists, with the saved content, and every node must
// be queried.
func TestContents(t *testing.T) {
	chain := Chain{{Value: "one"}, {Value: "two"}}
	final := Final{"n1": {"a": chain}, "n2": {"a": chain, "deleted": nil}}
	good := Restored{Agent: "a", Version: 2, Value: "two"}
	for _, test := range []struct {
		name string
		of2  []Restored
		want bool
	}{
		{"all is there", []Restored{good, {Agent: "a", Number: 1, Version: 1, Value: "one"}}, true},
		{"nothing was asked for", nil, false},
		{"a head is corrupt", []Restored{{Agent: "a", Error: "corrupt"}}, false},
		{"a version is corrupt", []Restored{good, {Agent: "a", Number: 1, Error: "corrupt"}}, false},
		{"the head is an old version", []Restored{{Agent: "a", Version: 1, Value: "one"}}, false},
		{"another version came", []Restored{good, {Agent: "a", Number: 1, Version: 2, Value: "two"}}, false},
		{"another content came", []Restored{{Agent: "a", Version: 2, Value: "one"}}, false},
	} {
		v := Contents(map[string][]Restored{"n1": {good}, "n2": test.of2}, final)
		if v.Good() != test.want {
			t.Errorf("%s: %+v", test.name, v)
		}
	}
}

// Claim: a corruption error in any operation is a violation, unless a file was damaged at that
// time.
func TestCorrupt(t *testing.T) {
	damaged := []Span{{Begin: 2 * time.Second, End: 3 * time.Second}}
	for _, test := range []struct {
		call, end int
		text      string
		want      bool
	}{
		{1, 4, "conflict", true},
		{0, 1, history.Corrupt + "restore", false},
		{1, 4, history.Corrupt + "restore", true},
		{2, 2, history.Corrupt + "restore", true},
		{3, 4, history.Corrupt + "restore", false},
	} {
		op := history.Op{Kind: history.Archive, Outcome: history.Failed, Error: test.text, Call: time.Duration(test.call) * time.Second, Return: time.Duration(test.end)*time.Second + 1}
		if v := Corrupt([]history.Op{op}, damaged); v.Good() != test.want {
			t.Errorf("from %d to %d s, %s: %+v", test.call, test.end, test.text, v)
		}
	}
}
