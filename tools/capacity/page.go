// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package capacity

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// machines lists the machine types in the tables.
var machines = []machine{{2, 125e6}, {4, 250e6}, {4, 1000e6}}

// Tables returns the tables of docs/performance.md by their names.
func Tables() map[string]string {
	return map[string]string{"costs": costs(), "sustained": sustained(), "agents": agents()}
}

func costs() string {
	more := func(d time.Duration) string { return fmt.Sprintf("%v and %s bytes more", d, number(manyBytes)) }
	return table([]string{"", "leader", "each other node"},
		[]string{"CPU time, 1 KiB sent", fmt.Sprint(leaderTime), fmt.Sprint(otherTime)},
		[]string{"for each further MiB", fmt.Sprint(leaderMiB), fmt.Sprint(otherMiB)},
		[]string{"written to disk", fmt.Sprintf("%.1f x (bytes sent + %d)", written, overhead), "the same"},
		[]string{"with more than " + number(fewAgents) + " agents, about", more(manyLeaderTime), more(manyOtherTime)})
}

func sustained() string {
	head := []string{"a save sends"}
	for _, m := range machines {
		head = append(head, fmt.Sprintf("%d cores, disk %.0f MB/s", m.cores, m.disk/1e6))
	}
	var rows [][]string
	for _, size := range []struct {
		name string
		save
	}{
		{"1 KiB", save{bytes: 1 << 10}},
		{fmt.Sprintf("%.1f KB, a step of a real agent", step/1e3), save{bytes: step}},
		{"such a step, with a million agents", save{step, 1e6}},
		{"32 KiB", save{bytes: 32 << 10}},
		{"1 MiB", save{bytes: 1 << 20}},
	} {
		row := []string{size.name}
		for _, m := range machines {
			saves, byDisk := m.sustains(size.save)
			limit := "processor"
			if byDisk {
				limit = "disk"
			}
			row = append(row, fmt.Sprintf("%s (%s)", number(saves), limit))
		}
		rows = append(rows, row)
	}
	return table(head, rows...)
}

func agents() string {
	head := []string{"agents", "saves per second", "leader, cores busy", "written on each node", "new per day, if nothing is removed"}
	for _, m := range machines[:2] {
		head = append(head, fmt.Sprintf("clusters of %d-core nodes", m.cores))
	}
	var rows [][]string
	for _, n := range []float64{10_000, 100_000, 1_000_000} {
		saves, s := n/60, save{step, n}
		leader, _ := s.cpuTime()
		row := []string{
			number(n), number(saves), fmt.Sprintf("%.2f", saves*leader.Seconds()),
			fmt.Sprintf("%.0f MB/s", saves*s.disk()/1e6), fmt.Sprintf("%s GB", number(saves*86400*(step+overhead)/1e9)),
		}
		for _, m := range machines[:2] {
			most, _ := m.sustains(s)
			row = append(row, fmt.Sprint(math.Ceil(saves/most)))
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
