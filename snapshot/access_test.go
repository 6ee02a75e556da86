// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/hawserdb/hawser"
)

const goldenAccess = "testdata/golden-3.hawser"

var testAccess = Access{
	Tokens: []Token{{ID: [8]byte{1}, SHA256: hawser.Hash{2}, Identity: "alice"}, {ID: [8]byte{3}, SHA256: hawser.Hash{4}, Identity: "bob", Expires: 5}},
	Rules:  []Rule{{Identity: "alice", Role: 4}, {Identity: "bob", Role: 2, Namespace: "default", Prefix: "crew"}},
}

func accessHeader() Header {
	return Header{Generation: 1, Revision: 2, CreatedAt: testHeader.CreatedAt, Work: true, Access: true, Continues: [16]byte{0: 7, 15: 9}}
}

// A format 3 archive from an earlier build is still readable, also after a purge, and Encoded omits
// its access items. A failure is a bug; never regenerate the file.
func TestGolden_Access(t *testing.T) {
	want := testAccess
	want.Enforced = true
	if *rewrite {
		var file bytes.Buffer
		w, err := NewWriter(&file, accessHeader())
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(want.Each(w.Append), w.Append(&Agent{ID: id("a"), Head: 1, Floor: 1, Deleted: 1}), w.Close())
		if err := errors.Join(err, os.WriteFile(goldenAccess, file.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.ReadFile(goldenAccess)
	if err != nil {
		t.Fatal(err)
	}
	var purged bytes.Buffer
	if _, err := open(t, file).Without(t.Context(), &purged, func(hawser.AgentID) bool { return true }); err != nil {
		t.Fatal(err)
	}
	for _, a := range []*Archive{open(t, file), open(t, purged.Bytes())} {
		got, err := a.Access()
		if s := a.Summary(); err != nil || !got.Equal(want) || a.Header() != accessHeader() || a.Header().Format() != 3 || s.Tokens != 2 || s.Rules != 2 {
			t.Errorf("%+v, %+v, %+v, %v", got, a.Header(), s, err)
		}
		if r := verify(t, a); !r.OK() {
			t.Error(r.Err())
		}
		others := 0
		for range a.Encoded() {
			others++
		}
		if others != 1 { // exactly one other item must remain: the agent itself or, after the purge, the namespace's Floor item
			t.Errorf("%d other items", others)
		}
	}
}

// Tokens and rules must be well formed, must come first, and are allowed only in whole archives of
// format 3.
func TestAccess_Refused(t *testing.T) {
	token, older := &testAccess.Tokens[0], accessHeader()
	older.Access = false
	for name, test := range map[string]struct {
		header Header
		items  []Item
	}{
		"format 2":         {older, []Item{token}},
		"after a floor":    {accessHeader(), []Item{&Floor{Namespace: "default", Number: 1}, token}},
		"no hash":          {accessHeader(), []Item{&Token{ID: [8]byte{1}, Identity: "a"}}},
		"no role":          {accessHeader(), []Item{&Rule{Identity: "a", Role: 5}}},
		"admin of a part":  {accessHeader(), []Item{&Rule{Identity: "a", Role: 4, Namespace: "default"}}},
		"prefix of nobody": {accessHeader(), []Item{&Rule{Identity: "a", Role: 1, Prefix: "crew"}}},
	} {
		w, err := NewWriter(&bytes.Buffer{}, test.header)
		if err != nil {
			t.Fatal(err)
		}
		for _, item := range test.items {
			err = w.Append(item)
		}
		if !errors.Is(err, hawser.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
	part := accessHeader()
	part.Namespace = "default"
	if _, err := NewWriter(&bytes.Buffer{}, part); !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("of one namespace: %v", err)
	}
}
