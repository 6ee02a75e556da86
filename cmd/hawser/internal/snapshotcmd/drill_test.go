// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"testing"

	"github.com/hawserdb/hawser/snapshot"
)

// Claim: a drill detects missing messages, effects and cuts. It ignores transactions that were
// finished when the archive was written, because the restored cluster removes them.
func TestCompareWork(t *testing.T) {
	t.Parallel()
	want := snapshot.Summary{Versions: 4, Messages: 3, Effects: 2, Cuts: 1, Transactions: 5}
	for name, tt := range map[string]struct {
		change func(*snapshot.Summary)
		fails  bool
	}{
		"the same":          {func(*snapshot.Summary) {}, false},
		"less transactions": {func(s *snapshot.Summary) { s.Transactions = 1 }, false},
		"less messages":     {func(s *snapshot.Summary) { s.Messages = 0 }, true},
		"less effects":      {func(s *snapshot.Summary) { s.Effects-- }, true},
		"another cut":       {func(s *snapshot.Summary) { s.Cuts++ }, true},
	} {
		got := want
		if tt.change(&got); (compareWork(want, got) != nil) != tt.fails {
			t.Errorf("%s: %v", name, compareWork(want, got))
		}
	}
}
