// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testutil

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var write = flag.Bool("costs.write", false, "write what work costs now instead of comparing with it")

// tolerance sets how far a measured cost may differ from its recorded value: by the fraction
// 1/tolerance. Large counts such as allocations vary slightly, but small ones such as fsyncs must
// match exactly.
const tolerance = 20

// CheckCosts fails the test if a count differs from its limit in file. A decrease also fails, so
// that improvements are recorded and kept.
func CheckCosts(t testing.TB, file string, now map[string]int) {
	t.Helper()
	if *write {
		if err := os.WriteFile(file, format(now), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	list, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	limits, err := parse(list)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	if changed := ChangedCosts(limits, now); len(changed) > 0 {
		t.Errorf("what work costs has changed, see %s:\n\t%s\nIf it is worth that, or has become cheaper, write it down: make generate NAME=costs", file, strings.Join(changed, "\n\t"))
	}
}

// ChangedCosts returns a line for each count that is new, missing or outside the tolerance.
func ChangedCosts(limits, now map[string]int) []string {
	all := maps.Clone(limits)
	maps.Copy(all, now)
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		limit, known := limits[name]
		count, measured := now[name]
		switch {
		case !known:
			changed = append(changed, fmt.Sprintf("%s: %d, and no limit", name, count))
		case !measured:
			changed = append(changed, fmt.Sprintf("%s: no longer counted", name))
		case max(count-limit, limit-count) > limit/tolerance:
			changed = append(changed, fmt.Sprintf("%s: %d, was %d (%+d)", name, count, limit, count-limit))
		}
	}
	return changed
}

// format writes a line for each count: the name, a colon, the count.
func format(counts map[string]int) []byte {
	var b []byte
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		b = fmt.Appendf(b, "%s: %d\n", name, counts[name])
	}
	return b
}

func parse(list []byte) (map[string]int, error) {
	counts := map[string]int{}
	for line := range strings.Lines(string(list)) {
		name, number, _ := strings.Cut(line, ": ")
		var count int
		if _, err := fmt.Sscanf(number, "%d\n", &count); err != nil {
			return nil, fmt.Errorf("line %q: %w", line, err)
		}
		counts[name] = count
	}
	return counts, nil
}
