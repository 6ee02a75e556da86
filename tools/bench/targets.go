// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"strings"
)

// target is a performance goal for Hawser in one workload. If the field beside names another
// system, the goal is a ratio to that system's result in the same run. If the field names a
// workload, the goal is a ratio to Hawser's result in that workload.
type target struct {
	work, beside string
	// of is the measured quantity, and limit is the min or max that the target allows.
	of    figure
	limit float64
}

// figure is one number of a result.
type figure struct {
	name   string
	value  func(result) float64
	atMost bool
	unit   string
}

var (
	rate    = figure{name: "calls per second", value: func(r result) float64 { return r.PerSecond }}
	p50     = figure{name: "p50", value: func(r result) float64 { return r.P50 }, atMost: true, unit: " ms"}
	cpuTime = figure{name: "CPU time per call", value: func(r result) float64 { return r.NodesCPU + r.ClientCPU }, atMost: true, unit: " µs"}
)

var targets = []target{
	{"save-64", "etcd", cpuTime, 0.35},
	{"save-256", "etcd", cpuTime, 0.3},
	{"save-1", "etcd", p50, 0.7},
	{"save-64", "etcd", rate, 3},
	{"save-256", "etcd", rate, 3},
	{"save-1024", "etcd", rate, 3},
	{"save-64", "nats", rate, 1},
	{"save-256", "nats", rate, 1},
	{"save-1024", "nats", rate, 1},
	{"restore-64", "etcd", rate, 2},
	{"both-16", "", rate, 1000},
	{"both-16", "", p50, 15},
	{"histories-9", "save-9", p50, 1.3},
	{"histories-64", "etcd", rate, 15},
	{"histories-64", "nats", rate, 9},
	{"histories-64", "postgres", rate, 10},
}

// targets formats the results against the targets as Markdown, with missed targets in bold.
func (r *report) targets() string {
	var b strings.Builder
	b.WriteString("| work | metric | target | reached |\n|---|---|---|---|\n")
	for _, t := range targets {
		own, found := r.median("hawser", t.work)
		if !found || own.Error != "" {
			continue
		}
		reached, unit, beside := t.of.value(own), t.of.unit, ""
		if t.beside != "" {
			system, work, title := "hawser", t.beside, workloadTitle(t.beside)
			if slices.Contains(names(allSystems), t.beside) {
				system, work, title = t.beside, t.work, titleOf(t.beside)
			}
			other, found := r.median(system, work)
			if !found || other.Error != "" {
				continue
			}
			reached, unit, beside = reached/t.of.value(other), " x", ", beside "+title
		}
		words := "at least"
		if t.of.atMost {
			words = "at most"
		}
		text := figureOf(reached) + unit
		if missed := reached < t.limit; missed != t.of.atMost {
			text = "**" + text + "**"
		}
		fmt.Fprintf(&b, "| %s | %s%s | %s %s%s | %s |\n", workloadTitle(t.work), t.of.name, beside, words, figureOf(t.limit), unit, text)
	}
	return b.String()
}

// figureOf is like short, but uses two decimals below 1.
func figureOf(x float64) string {
	if x < 1 {
		return fmt.Sprintf("%.2f", x)
	}
	return short(x)
}

func workloadTitle(name string) string {
	for _, w := range allWorkloads {
		if w.name == name {
			return w.title
		}
	}
	return name
}
