// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package condition

import (
	"testing"
	"time"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// lasting returns a Lifetime whose total length is whole. The parameter left is the time that
// remains of it at the test's fixed time, noon.
func lasting(whole, left time.Duration) Lifetime {
	return Lifetime{Begins: noon.Add(left - whole), Ends: noon.Add(left)}
}

// Claim: the renewal window is a fraction of the lifetime, and at most 14 days. Tokens that are
// meant to expire, or that expired long ago, raise no alert.
func TestLifetime_RenewalWindow(t *testing.T) {
	for _, test := range []struct {
		whole, left       time.Duration
		ending, near, due bool
	}{
		{day, day, false, false, false},
		{day, 8 * time.Hour, false, true, false},
		{day, 3 * time.Hour, true, true, true},
		{90 * day, 15 * day, false, false, false},
		{90 * day, 13 * day, true, true, true},
		{3650 * day, 15 * day, false, false, false},
		{time.Hour, time.Minute, true, true, false},
		{90 * day, -time.Hour, true, true, true},
		{90 * day, -2 * day, true, false, false},
	} {
		token := Token{Lifetime: lasting(test.whole, test.left)}
		if token.IsEnding(noon) != test.ending || token.IsNear(noon) != test.near || token.IsDue(noon) != test.due {
			t.Errorf("%+v: ending %v, near %v, due %v", test, token.IsEnding(noon), token.IsNear(noon), token.IsDue(noon))
		}
	}
	if never := (Token{Begins: noon}); never.IsEnding(noon) || never.IsNear(noon) {
		t.Error("a token without an end ends")
	}
}

// Claim: a token counts as replaced only if the same identity has a newer token that expires later.
func TestUnreplaced(t *testing.T) {
	old, renewed := lasting(90*day, day), lasting(90*day, 89*day)
	got := ""
	for _, token := range Unreplaced([]Token{
		{"a", "renewed", old},
		{"b", "renewed", renewed},
		{"c", "for ever now", old},
		{"d", "for ever now", Lifetime{Begins: noon}},
		{"e", "for ever before", Lifetime{Begins: noon.Add(-100 * day)}},
		{"f", "for ever before", lasting(90*day, 2*day)},
		{"g", "shorter", old},
		{"h", "shorter", lasting(time.Hour, time.Hour)},
	}) {
		got += token.ID
	}
	if got != "hgfb" {
		t.Errorf("got %s, want hgfb", got)
	}
}
