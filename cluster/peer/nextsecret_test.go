// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
)

var nextSecret = []byte("the secret after the one that all tests have")

// Claim: a second line is parsed as the next secret, in any editor's format. Anything else on a
// second line is rejected.
func TestParseSecrets_TwoLines(t *testing.T) {
	first, second := NewSecret(), NewSecret()
	value, err := parseLine([]byte(first))
	if err != nil {
		t.Fatal(err)
	}
	next, err := parseLine([]byte(second))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{first + "\n" + second, "\ufeff" + first + "\r\n" + second + "\r\n", "\n" + first + "\n\n  " + second + "\n"} {
		got, err := parseSecrets([]byte(text))
		if err != nil || !bytes.Equal(got.Value, value) || !bytes.Equal(got.Next, next) || !bytes.Equal(got.Other(), next) || got.Raw != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
	for text, want := range map[string]string{
		first + "\nshort":                    "line 2 is shorter",
		"short\n" + second:                   "line 1 is shorter",
		first + "\n" + second[:30]:           "line 2 is damaged or cut off",
		first + "\n" + first:                 "both are the same",
		first + "\n" + second + "\n" + first: "more than one line",
	} {
		if got, err := parseSecrets([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || got.Value != nil {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	one, two, both := Secret{Value: value}, Secret{Value: next}, Secret{Value: value, Next: next}
	if one.Meets(two) || !one.Meets(both) || !both.Meets(two) || !both.Meets(both) || both.Equal(one) || !both.Equal(both) {
		t.Error("who knows whom is wrong")
	}
}

// Claim: nodes can rotate the secret one by one, through a phase with both secrets, and can always
// call each other. Afterwards a node with only the old secret is rejected, even on an existing
// connection.
func TestPort_SetSecret(t *testing.T) {
	nodes := []*node{start(t, "a"), start(t, "b"), start(t, "c")}
	late := start(t, "late").knows(nodes...)
	call := func(from, to *node) bool {
		_, err := from.peer(t, to.id).Term(t.Context(), &peerpb.TermRequest{})
		return err == nil
	}
	calls := func(when string) {
		t.Helper()
		for _, from := range nodes {
			for _, to := range nodes {
				if from != to {
					within(t, time.Minute, when+": "+from.id+" calls "+to.id, func() bool { return call(from.knows(to), to) })
				}
			}
		}
	}
	calls("all have the first one")
	if !call(late, nodes[0]) {
		t.Fatal("the late one is not let in")
	}
	for _, n := range nodes {
		n.SetSecret(testSecret, nextSecret)
		calls(n.id + " takes both")
	}
	for _, n := range nodes {
		n.SetSecret(nextSecret, nil)
		n.DropOutdated()
		calls(n.id + " has the next one")
	}
	if call(late, nodes[0]) {
		t.Error("who has the first secret alone is let in")
	}
}

// Claim: the second attempt presents the other secret, even if a concurrent handshake changed the
// preferred secret in between.
func TestSecrets_ToShow(t *testing.T) {
	s := &secrets{}
	s.set(testSecret, nextSecret)
	theirs := hello{}.encode()
	theirs[tidyByte] |= tidyBit
	first, more := s.toShow("b", theirs, nil)
	if !bytes.Equal(first, testSecret) || !more {
		t.Fatalf("first %q, more %v", first, more)
	}
	s.note("b", nextSecret)
	if second, more := s.toShow("b", theirs, first); !bytes.Equal(second, nextSecret) || more {
		t.Errorf("then %q, more %v", second, more)
	}
	if again, _ := s.toShow("b", theirs, nil); !bytes.Equal(again, nextSecret) {
		t.Errorf("the next time %q", again)
	}
}
