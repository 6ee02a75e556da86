// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"crypto/sha256"
	"errors"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/layout"
)

// Claim: a node that cannot rebuild the base of a vote's delta asks for the whole state, even if that state
// is small.
func TestRebuildVote_BaseExceedsMemory(t *testing.T) {
	s, l := start(t)
	agent := hawser.AgentID{Namespace: "default", Name: "a"}
	base := slices.Repeat(noise(20<<10, 1), scrub.Large/(20<<10)+1)
	if _, err := l.apply(&history.Save{Agent: agent, SHA256: sha256.Sum256(base), Content: record.EncodeKeyframe(base)}); err != nil {
		t.Fatal(err)
	}
	next := base[:100]
	content, _ := record.EncodeDelta(base, next)
	state := &history.Save{Agent: agent, Base: &history.Base{Number: 1, SHA256: sha256.Sum256(base)}, SHA256: sha256.Sum256(next), Size: 100, Content: content}
	b := *s.backend.Load()
	for budget, want := range map[int64]error{2 * scrub.Large: hawser.ErrKeyframeNeeded, 4 * scrub.Large: nil} {
		b.Gate = scrub.NewGate(budget)
		if err := b.rebuildVote(t.Context(), state); !errors.Is(err, want) {
			t.Errorf("with a budget of %d bytes, got %v, want %v", budget, err, want)
		}
	}
}

// Claim: no request rebuilds a small version outside of the budget if its delta chain contains a large state.
func TestSmallVersion_LargeBase(t *testing.T) {
	s, l := start(t)
	owner := hawser.AgentID{Namespace: "default", Name: "a"}
	agent := hawser.AgentID{Namespace: "default", Name: layout.RecordName(owner.Name)}
	base, next := slices.Repeat(noise(20<<10, 1), scrub.Large/(20<<10)+1), []byte(`{"quarantined":true}`)
	content, _ := record.EncodeDelta(base, next)
	for _, save := range []*history.Save{
		{Agent: agent, SHA256: sha256.Sum256(base), Content: record.EncodeKeyframe(base)},
		{Agent: agent, Base: &history.Base{Number: 1, SHA256: sha256.Sum256(base)}, SHA256: sha256.Sum256(next), Size: uint64(len(next)), Content: content},
	} {
		save.Request.Nonce = hawser.NewNonce()
		if result, err := l.apply(save); err != nil || result.Err != nil {
			t.Fatal(err, result.Err)
		}
	}
	b := *s.backend.Load()
	view, err := b.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer closeView(view)
	head, err := view.Version(agent, 0)
	if err != nil {
		t.Fatal(err)
	}
	if claim := dueToProto(view, nil, table.DueClaim{Agent: agent, Head: &head}, true); claim.GetState() != nil {
		t.Error("the claim contains the state, want the caller to restore it")
	}
	if got := isQuarantined(view, owner); got != nil {
		t.Errorf("isQuarantined returns %v, want the caller to read the record", *got)
	}
	for budget, want := range map[int64]error{2 * scrub.Large: hawser.ErrTooLarge, 4 * scrub.Large: nil} {
		b.Gate = scrub.NewGate(budget)
		if _, err := b.storedState(agent, head.Number); !errors.Is(err, want) {
			t.Errorf("with a budget of %d bytes, storedState returns %v, want %v", budget, err, want)
		}
	}
}
