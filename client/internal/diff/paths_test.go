// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client/internal/diff"
)

// Claim: the paths of a result are bounded. A result with up to 8 MiB of paths is complete, and long keys
// that occur once each do not truncate it.
func TestCompare_PathsAreBounded(t *testing.T) {
	listBelow := func(keySize int) func(string) string {
		return func(digit string) string {
			return fmt.Sprintf(`{"%s":[%s0]}`, strings.Repeat("k", keySize), strings.Repeat(digit+",", 999))
		}
	}
	manyKeys := func(digit string) string {
		var members []string
		for i := range 999 {
			members = append(members, fmt.Sprintf(`"%02000d":%s`, i, digit))
		}
		return "{" + strings.Join(members, ",") + "}"
	}
	for name, test := range map[string]struct {
		state       func(digit string) string
		isTruncated bool
	}{
		"a list below a key of 2 KB":   {listBelow(2000), false},
		"a list with 8 MiB of paths":   {listBelow(8 << 20 / 1000), false},
		"many keys of 2 KB":            {manyKeys, false},
		"a list below a key of 300 KB": {listBelow(300_000), true},
		"a key beyond the budget":      {listBelow(17 << 20), true},
	} {
		got := compare(t, []byte(test.state("1")), []byte(test.state("2")), diff.Limits{})
		size := 0
		for _, c := range got.Changes {
			size += len(c.Path)
		}
		if size > 10<<20 {
			t.Errorf("%s: the paths have %d bytes, want at most 10 MiB", name, size)
		}
		if len(got.Changes) == 0 {
			t.Errorf("%s: got no change, want at least one", name)
		}
		if got.Truncated != test.isTruncated {
			t.Errorf("%s: Truncated is %t, want %t", name, got.Truncated, test.isTruncated)
		}
	}
}
