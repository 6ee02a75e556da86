// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"os"
	"path/filepath"
	"testing"
)

// Claim: the states of a directory are read in the order of their names, up to the requested
// number.
func TestHistory_Directory(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"0002.json", "0001.json", "0003.json", "notes.txt"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for steps, want := range map[int]int{0: 3, 2: 2, 9: 3} {
		states, err := demoHistory(dir, steps, 1)
		if err != nil || len(states) != want || string(states[0]) != "0001.json" || string(states[1]) != "0002.json" {
			t.Errorf("steps %d: %q, %v", steps, states, err)
		}
	}
	if _, err := demoHistory(t.TempDir(), 0, 1); err == nil {
		t.Error("an empty directory is a history")
	}
	states, err := demoHistory("", 12, 1)
	if err != nil || len(states) != 12 {
		t.Errorf("synthetic: %d states, %v", len(states), err)
	}
}
