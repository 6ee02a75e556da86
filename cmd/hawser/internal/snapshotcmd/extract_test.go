// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: for every agent name, fileName returns a unique name that stays inside the directory, and
// is neither a hidden file nor a device.
func TestFileName(t *testing.T) {
	seen := map[string]string{}
	for _, name := range []string{
		"a", "A", "crew/planner", "../../etc/passwd", "..", ".", ".hidden", "/etc/passwd", "C:\\x", "NUL", "con.txt", "a b", "a%2Fb", "a/b", "a@1",
		"überblick", "-rf", "x\x00y", "x\ny", strings.Repeat("long/", 100), strings.Repeat("long/", 99) + "other",
	} {
		got := fileName(hawser.VersionRef{Agent: hawser.AgentID{Namespace: "default", Name: name}, Number: 7})
		if !filepath.IsLocal(got) || strings.ContainsAny(got, "./\\: \x00\n") || strings.HasPrefix(got, "-") || !strings.HasSuffix(got, "@7") || len(got) > 200 {
			t.Errorf("%q: %q", name, got)
		}
		if other, twice := seen[got]; twice {
			t.Errorf("%q and %q are both %q", name, other, got)
		}
		seen[got] = name
	}
}
