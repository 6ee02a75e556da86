// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

// Each namespace with an agent is listed once, in name order, even if one name is a prefix of
// another. A namespace whose agents were all deleted is not listed.
func TestView_Namespaces(t *testing.T) {
	m := newMachine(t)
	in := func(namespace, name string) hawser.AgentID { return hawser.AgentID{Namespace: namespace, Name: name} }
	for _, id := range []hawser.AgentID{in("b", "x"), in("ab", "x"), in("a", "x"), in("a", "y/z"), in("gone", "x")} {
		if res := m.apply(newSave(id, "state", id.String())); res[0].Err != nil {
			t.Fatal(res[0].Err)
		}
	}
	if res := m.apply(&history.Delete{Agent: in("gone", "x"), Request: history.Request{Nonce: nonce("gone"), Seen: 1}}); res[0].Err != nil {
		t.Fatal(res[0].Err)
	}
	view, err := m.m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = view.Close() }()
	all, err := view.Namespaces("", 0)
	if err != nil || !slices.Equal(all, []string{"a", "ab", "b"}) {
		t.Errorf("namespaces %q, %v", all, err)
	}
	if page, err := view.Namespaces("a", 1); err != nil || !slices.Equal(page, []string{"ab"}) {
		t.Errorf("the one after a: %q, %v", page, err)
	}
}
