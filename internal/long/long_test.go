// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package long

import (
	"fmt"
	"testing"
)

// Claim: each test is in exactly one share, with its subtests, and no share is empty.
func TestIsIn_SharesDivideTheTests(t *testing.T) {
	sizes := map[int]int{}
	for i := range 100 {
		name, shares := fmt.Sprintf("Test%d", i), 0
		for number := 1; number <= 5; number++ {
			selected := fmt.Sprintf("%d/5", number)
			runs, err := isIn(name, selected)
			if sub, _ := isIn(name+"/case", selected); err != nil || sub != runs {
				t.Fatalf("%s in %s: %v, its subtest %v, %v", name, selected, runs, sub, err)
			}
			if runs {
				shares++
				sizes[number]++
			}
		}
		if all, _ := isIn(name, ""); shares != 1 || !all {
			t.Errorf("%s is in %d shares; without a share it runs: %v", name, shares, all)
		}
	}
	if len(sizes) != 5 {
		t.Errorf("the shares have %v tests", sizes)
	}
}

// Claim: a mistyped share fails, instead of skipping every long test.
func TestIsIn_RefusesOtherForms(t *testing.T) {
	for _, selected := range []string{"0/5", "6/5", "1/0", "3", "all"} {
		if _, err := isIn("Test", selected); err == nil {
			t.Errorf("%q was taken", selected)
		}
	}
}
