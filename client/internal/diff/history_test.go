// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/client/internal/diff"
)

var recorded = flag.String("diff.states", "", `a pattern of JSON files with a list "messages", which TestCompare_Histories uses instead of synthetic histories`)

// histories returns lists of messages by their names.
func histories(t *testing.T) map[string][]any {
	t.Helper()
	found := map[string][]any{}
	if *recorded == "" {
		g := newGenerator(1)
		for i := range 150 {
			found["distinct"] = append(found["distinct"], g.message(i, 200))
			found["repetitive"] = append(found["repetitive"], map[string]any{"role": "user", "content": []string{"ok", "continue", g.text(40)}[g.IntN(3)]})
		}
		return found
	}
	files, err := filepath.Glob(*recorded)
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s: %v", *recorded, err)
	}
	for _, file := range files {
		state, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		found[file] = decode(t, state).(map[string]any)["messages"].([]any)
	}
	return found
}

func (g generator) message(i, words int) map[string]any {
	return map[string]any{"id": fmt.Sprint("m", i), "role": []string{"user", "assistant"}[i%2], "content": g.text(1 + g.IntN(words))}
}

// withEdit returns a copy of a value in which the longest string has changed, and that string's length.
func withEdit(v any, change func(string) string) (_ any, length int) {
	edited := v
	switch v := v.(type) {
	case string:
		return change(v), len(v)
	case []any:
		for i, item := range v {
			if item, n := withEdit(item, change); n > length {
				edited, length = slices.Replace(slices.Clone(v), i, i+1, item), n
			}
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if item, n := withEdit(v[key], change); n > length {
				object := maps.Clone(v)
				object[key] = item
				edited, length = object, n
			}
		}
	}
	return edited, length
}

// A revision changes a history, and returns the number of messages that it has removed, added or edited.
// next holds messages that the history does not have yet.
type revision func(g generator, messages, next []any) (_ []any, changes int)

func trim(g generator, messages, next []any) ([]any, int) {
	removed, added := 1+g.IntN(len(messages)/2), g.IntN(len(next)+1)
	return slices.Concat(messages[:1], messages[1+removed:], next[:added]), removed + added
}

func summarise(g generator, messages, _ []any) ([]any, int) {
	start := g.IntN(len(messages) / 2)
	removed := 1 + g.IntN(1+g.IntN(len(messages)/2))
	summary := map[string]any{"role": "user", "content": "Summary: " + g.text(50)}
	return slices.Replace(slices.Clone(messages), start, start+removed, any(summary)), removed + 1
}

// retry replaces the last messages with others.
func retry(g generator, messages, next []any) ([]any, int) {
	removed, added := 1+g.IntN(3), 1+g.IntN(len(next))
	return slices.Concat(messages[:len(messages)-removed], next[:added]), removed + added
}

func editSome(g generator, messages, _ []any) ([]any, int) {
	edits := []func(string) string{
		func(s string) string { return s + " Thanks." },
		func(s string) string { return string(slices.Insert([]rune(s), len([]rune(s))/2, []rune(" not ")...)) },
		func(string) string { return "[cleared]" },
	}
	messages = slices.Clone(messages)
	chosen := g.Perm(len(messages))[:1+g.IntN(min(len(messages), 6))]
	for _, i := range chosen {
		messages[i], _ = withEdit(messages[i], edits[g.IntN(len(edits))])
	}
	return messages, len(chosen)
}

// Claim: if messages are trimmed, summarised and edited, a diff lists at most twice the changes that
// were made, and turns the old history into the new one. A retried message may resemble an edited one
// in several fields, so retries may cause three times as many.
func TestCompare_Histories(t *testing.T) {
	for kind, revisions := range map[string][]revision{
		"trimmed": {trim}, "summarised": {summarise}, "edited": {editSome}, "all three": {trim, summarise, editSome}, "retried": {retry},
	} {
		factor := 2
		if kind == "retried" {
			factor = 3
		}
		diffs, allMade, allListed, worst := 0, 0, 0, 0.0
		for name, all := range histories(t) {
			for seed := range 20 {
				g := newGenerator(seed)
				end := len(all) - 3 - g.IntN(len(all)/3)
				messages, made := all[:end], 0
				for _, revise := range revisions {
					var changes int
					messages, changes = revise(g, messages, all[end:end+3])
					made += changes
				}
				from, to := encode(t, all[:end], ""), encode(t, messages, " "[:seed%2])
				if seed < 2 {
					checkApplies(t, from, to)
				}
				r := compare(t, from, to, diff.Limits{})
				if len(r.Changes) > factor*made || r.Truncated {
					t.Errorf("%s, %s, seed %d: %d changes were made, and the diff lists %d", name, kind, seed, made, len(r.Changes))
				}
				diffs++
				allMade += made
				allListed += len(r.Changes)
				worst = max(worst, float64(len(r.Changes))/float64(made))
			}
		}
		t.Logf("%s: %d diffs list %d changes for %d that were made, and at worst %.2f times as many", kind, diffs, allListed, allMade, worst)
	}
}
