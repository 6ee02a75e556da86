// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser"
)

// stepItems returns the items of an archive with every item and field of format 7.
func stepItems() []Item {
	items := txnLogItems()
	commit := *items[6].(*Transaction)
	items[0] = &TxnLogMarker{Fences: true, Steps: true, Origin: [16]byte{18, 15: 19}}
	return append(items[:7],
		&StepCommit{Agent: id("a"), Start: 1, Scope: [16]byte{20}, Call: [16]byte{21}, Commit: commit},
		&StepCommit{Agent: id("b"), Cut: 22, Scope: [16]byte{23}, Call: [16]byte{24}, Commit: commit},
	)
}

// Claim: a format 7 archive from an earlier build is still readable, and a purge removes only the step
// commits of the purged agent. Never regenerate the file.
func TestSteps_Golden(t *testing.T) {
	const path = "testdata/golden-7.hawser"
	written, err := writeWork(stepItems())
	if err == nil && *rewrite {
		err = os.WriteFile(path, written, 0o600)
	}
	golden, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	for _, file := range [][]byte{written, golden} {
		a := open(t, file)
		if got := parsedItems(t, a); !reflect.DeepEqual(got, stepItems()) {
			t.Errorf("read %+v, want %+v", got, stepItems())
		}
		var purged bytes.Buffer
		if _, err := a.Without(t.Context(), &purged, func(agent hawser.AgentID) bool { return agent == id("b") }); err != nil {
			t.Fatal(err)
		}
		less := open(t, purged.Bytes())
		if got, want := parsedItems(t, less), stepItems()[:8]; !reflect.DeepEqual(got, want) {
			t.Errorf("read %+v after the purge, want %+v", got, want)
		}
		for a, want := range map[*Archive]uint64{a: 2, less: 1} {
			if err := verify(t, a).Err(); err != nil {
				t.Error(err)
			}
			if format := a.Header().Format(); format != 7 {
				t.Errorf("format %d, want 7", format)
			}
			if got := a.Summary().StepCommits; got != want {
				t.Errorf("%d step commits, want %d", got, want)
			}
		}
	}
}

// Claim: no step commit enters an earlier format, whose readers would reject it.
func TestSteps_EarlierFormats(t *testing.T) {
	for format, convert := range map[int]func(Item) Item{4: WithoutTxnLog, 5: WithoutFences, 6: WithoutSteps} {
		var items []Item
		for _, item := range stepItems() {
			items = append(items, convert(item))
		}
		file, err := writeWork(items)
		if err != nil {
			t.Fatal(err)
		}
		if got := open(t, file).Header().Format(); got != format {
			t.Errorf("format %d, want %d", got, format)
		}
		if _, err := writeWork(append(items, stepItems()[7])); !errors.Is(err, hawser.ErrCorrupt) {
			t.Errorf("a step commit in format %d: got %v, want corrupt", format, err)
		}
	}
}

// Claim: the first tags of an inbox survive a round trip, and enter no archive of an earlier format.
func TestInbox_FirstTags(t *testing.T) {
	for _, reset := range []uint64{0, 5} {
		item := &Inbox{ID: id("a"), Last: 1, Reset: reset, FirstTags: "open\nuser=anna"}
		if got, err := ParseItem(AppendItem(nil, item)); err != nil || *got.(*Inbox) != *item {
			t.Errorf("%+v became %+v, %v", item, got, err)
		}
		if _, err := writeWork([]Item{&TxnLogMarker{Fences: true}, item}); !errors.Is(err, hawser.ErrCorrupt) {
			t.Errorf("%+v in format 6: got %v, want corrupt", item, err)
		}
		for _, convert := range []func(Item) Item{WithoutTxnLog, WithoutFences, WithoutSteps} {
			if got := convert(item).(*Inbox); got.FirstTags != "" || got.Last != 1 {
				t.Errorf("an earlier format has %+v", got)
			}
		}
	}
}

// Claim: the attempt of a transaction survives a round trip, and enters no archive of an earlier format.
func TestTransaction_Attempt(t *testing.T) {
	items := txnLogItems()
	items[0] = &TxnLogMarker{Fences: true, Steps: true}
	items[6].(*Transaction).Attempt = 1_800_000_000_000_000
	items[9].(*Decision).Attempt = 1_800_000_000_000_000
	file, err := writeWork(items)
	if err != nil {
		t.Fatal(err)
	}
	if got := parsedItems(t, open(t, file)); !reflect.DeepEqual(got, items) {
		t.Errorf("read %+v, want %+v", got, items)
	}
	for format, convert := range map[int]func(Item) Item{4: WithoutTxnLog, 5: WithoutFences, 6: WithoutSteps} {
		var older []Item
		for _, item := range items {
			older = append(older, convert(item))
		}
		if _, err := writeWork(older); err != nil {
			t.Errorf("format %d: %v", format, err)
		}
		older[6] = items[6]
		if _, err := writeWork(older); !errors.Is(err, hawser.ErrCorrupt) {
			t.Errorf("an attempt in format %d: got %v, want corrupt", format, err)
		}
	}
}

func TestStepCommit_BelongsTo(t *testing.T) {
	commit := *txnLogItems()[6].(*Transaction) // gives the agent "a" its version 2
	for name, tt := range map[string]struct {
		item    StepCommit
		version uint64
		want    bool
	}{
		"the version of the commit": {StepCommit{Agent: id("a"), Start: 1}, 2, true},
		"before the commit":         {StepCommit{Agent: id("a"), Start: 1}, 1, false},
		"no participant":            {StepCommit{Agent: id("b"), Start: 1}, 1, true},
		"before the step":           {StepCommit{Agent: id("b"), Start: 2}, 1, false},
		"copy of a cut":             {StepCommit{Agent: id("a"), Cut: 5}, 2, false},
	} {
		tt.item.Commit = commit
		if got := tt.item.BelongsTo(tt.version); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}
