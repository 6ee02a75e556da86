// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import "testing"

// Claim: a start counts as a move or a copy if the path is new to these files, or if the files are new.
func TestLocation_Visit(t *testing.T) {
	type start struct {
		path        string
		created     int64
		isElsewhere bool
	}
	for name, starts := range map[string][]start{
		"unchanged":               {{"/a", 1, false}},
		"moved":                   {{"/b", 1, true}, {"/b", 1, false}},
		"copied":                  {{"/b", 2, true}, {"/b", 2, false}},
		"replaced by a copy":      {{"/a", 2, true}, {"/a", 2, false}},
		"mounted at two paths":    {{"/b", 1, true}, {"/a", 1, false}, {"/b", 1, false}},
		"copied away and back":    {{"/b", 2, true}, {"/a", 3, true}},
		"birth time is hidden":    {{"/a", 0, false}, {"/a", 2, true}},
		"back without birth time": {{"/b", 0, true}, {"/a", 0, true}},
	} {
		l, _ := location{}.visit("/a", 1)
		for i, s := range starts {
			next, isElsewhere := l.visit(s.path, s.created)
			if isElsewhere != s.isElsewhere {
				t.Errorf("%s, start %d: got %v, want %v", name, i, isElsewhere, s.isElsewhere)
			}
			l = next
		}
	}
}
