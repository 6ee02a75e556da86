// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package capacity

import (
	"fmt"
	"math"
	"strings"
)

// machines lists the machine types in the tables.
var machines = []machine{{2, 125e6}, {4, 250e6}}

// Tables returns the tables of docs/performance.md by their names.
func Tables() map[string]string {
	return map[string]string{"sustained": sustained()}
}

func sustained() string {
	head := []string{"a save sends", "CPU time, leader", "CPU time, each follower"}
	for _, m := range machines {
		head = append(head, fmt.Sprintf("saves per second with %d cores, disk %.0f MB/s", m.cores, m.disk/1e6))
	}
	var rows [][]string
	for _, size := range []struct {
		name string
		save
	}{
		{"1 KiB", save{bytes: 1 << 10}},
		{"1 MiB", save{bytes: 1 << 20}},
	} {
		leader, other := size.cpuTime()
		row := []string{size.name, number(leader.Seconds()*1e6) + " µs", number(other.Seconds()*1e6) + " µs"}
		for _, m := range machines {
			saves, byDisk := m.sustains(size.save)
			limit := "CPU"
			if byDisk {
				limit = "disk"
			}
			row = append(row, fmt.Sprintf("%s (%s-bound)", number(saves), limit))
		}
		rows = append(rows, row)
	}
	return table(head, rows...)
}

// number formats x with two significant digits and thousands separators.
func number(x float64) string {
	unit := math.Pow(10, max(0, math.Floor(math.Log10(x))-1))
	text := fmt.Sprintf("%.0f", math.Round(x/unit)*unit)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func table(head []string, rows ...[]string) string {
	var b strings.Builder
	line := func(cells []string) { fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | ")) }
	line(head)
	fmt.Fprintf(&b, "%s|\n", strings.Repeat("|---", len(head)))
	for _, row := range rows {
		line(row)
	}
	return b.String()
}
