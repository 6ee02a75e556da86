// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

func verifyCopy(t *testing.T, file []byte, original *Archive) *Report {
	t.Helper()
	report, err := open(t, file).VerifyCopy(t.Context(), original, nil)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// A purged copy passes, and only versions that depend on another agent's section are rebuilt.
func TestVerifyCopy_RebuildsOnlySharedVersions(t *testing.T) {
	s := newSample()
	original := open(t, pack(t, s.items))
	sizeOf := func(numbers ...uint64) (size int64) {
		for _, number := range numbers {
			size += int64(len(s.states[hawser.VersionRef{Agent: id("crew/b"), Number: number}]))
		}
		return size
	}
	for gone, want := range map[string]int64{
		"crewman": sizeOf(1, 2, 3),          // stored with crew/a
		"crew/a":  sizeOf(1, 2, 3, 4, 5, 6), // the section of crew/b has changed
		"crew/b":  0,
	} {
		var file bytes.Buffer
		if _, err := original.Without(t.Context(), &file, func(agent hawser.AgentID) bool { return agent == id(gone) }); err != nil {
			t.Fatal(err)
		}
		got := verifyCopy(t, file.Bytes(), original)
		if !got.OK() {
			t.Errorf("without %s: %v", gone, got.Err())
		}
		if got.Bytes != want {
			t.Errorf("without %s, %d bytes were rebuilt, want %d", gone, got.Bytes, want)
		}
		if full := verify(t, open(t, file.Bytes())); got.Versions != full.Versions {
			t.Errorf("without %s, %d versions were checked, want %d", gone, got.Versions, full.Versions)
		}
	}
}

// Claim: VerifyCopy finds the same bad versions as Verify. Method: change each inline content and each
// version's hash in turn, in a copy whose checksums are all valid.
func TestVerifyCopy_FindsEachDamagedVersion(t *testing.T) {
	items := newSample().items
	original := open(t, pack(t, items))
	damaged := 0
	for i, item := range items {
		changed := slices.Clone(items)
		switch item := item.(type) {
		case *Content:
			if item.Parts > 0 {
				continue
			}
			changed[i] = &Content{Segment: item.Segment, Position: item.Position, Content: otherContent(t, item.Kind)}
		case *Version:
			version := *item
			version.SHA256[0] ^= 1
			changed[i] = &version
		default:
			continue
		}
		file := pack(t, changed)
		got, want := verifyCopy(t, file, original), verify(t, open(t, file))
		if got.OK() != want.OK() {
			t.Errorf("item %d: the copy passes: %v, want %v", i, got.OK(), want.OK())
		}
		if !want.OK() {
			damaged++
		}
	}
	if damaged < 20 {
		t.Errorf("only %d copies were damaged, want at least 20", damaged)
	}
}

// otherContent returns a valid content that belongs to no version.
func otherContent(t *testing.T, kind record.Kind) record.Content {
	t.Helper()
	state := bytes.Repeat([]byte("other"), 100)
	if kind == record.Keyframe {
		return record.EncodeKeyframe(state)
	}
	c, err := record.Difference(state, append(bytes.Clone(state), 1))
	if err != nil {
		t.Fatal(err)
	}
	return c
}
