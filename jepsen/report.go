// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/nemesis"
)

// Report is the result of a run.
type Report struct {
	Plan     string          `json:"plan"`
	Seed     uint64          `json:"seed"`
	Level    string          `json:"level"`
	Skipped  []string        `json:"skipped,omitempty"`
	Events   []nemesis.Event `json:"events"`
	Verdicts []check.Verdict `json:"verdicts"`
	Ops      []history.Op    `json:"-"`
	// Possible lists the faults that the nemesis could choose from.
	Possible []string `json:"possible,omitempty"`
	// Failure is the error that ended the run early, or "" if the run completed.
	Failure string `json:"failure,omitempty"`
}

// Good reports whether every checker ran and confirmed its guarantee.
func (r *Report) Good() bool {
	return len(r.Verdicts) > 0 && !slices.ContainsFunc(r.Verdicts, func(v check.Verdict) bool { return !v.Good() })
}

// Broken reports whether any guarantee was violated, even if the run did not complete.
func (r *Report) Broken() bool {
	return slices.ContainsFunc(r.Verdicts, func(v check.Verdict) bool { return len(v.Violations) > 0 })
}

// Unproved returns the requested faults that had no visible effect in this run. If asked is empty
// and no fault had an effect, it returns "any".
func (r *Report) Unproved(asked []string) []string {
	seen := map[string]bool{}
	for _, e := range r.Events {
		seen[e.Fault] = seen[e.Fault] || e.Error == ""
	}
	return unproved(asked, seen)
}

// unproved returns the faults in asked that had no visible effect. An empty asked allows all
// faults; then the result is "any" if none of them had an effect.
func unproved(asked []string, seen map[string]bool) (missing []string) {
	switch {
	case len(asked) == 1 && asked[0] == "none":
		return nil
	case len(asked) > 0:
		return slices.DeleteFunc(slices.Clone(asked), func(name string) bool { return seen[name] })
	}
	for _, had := range seen {
		if had {
			return nil
		}
	}
	return []string{"any"}
}

// Write writes the report and the visualizations of violations to dir.
func (r *Report) Write(dir string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	errs := []error{os.WriteFile(filepath.Join(dir, "report.json"), append(text, '\n'), 0o600)}
	var drawn bytes.Buffer
	errs = append(errs, r.Draw(&drawn), os.WriteFile(filepath.Join(dir, "report.html"), drawn.Bytes(), 0o600))
	for i, v := range r.Verdicts {
		if v.Picture != nil {
			errs = append(errs, os.WriteFile(filepath.Join(dir, fmt.Sprintf("violation-%d.html", i+1)), v.Picture, 0o600))
		}
	}
	return errors.Join(errs...)
}

// Print writes the human-readable report to w.
func (r *Report) Print(w io.Writer) {
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(w, format+"\n", args...) }
	p("seed %d, nodes %s", r.Seed, r.Level)
	for _, name := range r.Skipped {
		p("SKIPPED %s", name)
	}
	outcomes := map[history.Outcome]int{}
	for _, op := range r.Ops {
		outcomes[op.Outcome]++
	}
	p("%d operations: %d ok, %d failed, %d unknown", len(r.Ops), outcomes[history.OK], outcomes[history.Failed], outcomes[history.Unknown])
	for _, f := range r.faults() {
		p("fault %-20s %3d times, %d without effect or with an error; up to %s without an acknowledged save", f.name, f.times, f.without, f.gap.Round(time.Millisecond))
		if len(f.outcomes) > 0 {
			p("  %s", f.outcomes)
		}
	}
	if missed := r.missed(); len(missed) > 0 {
		p("%d kinds of faults were not selected: %s", len(missed), strings.Join(missed, ", "))
	}
	if r.Failure != "" {
		p("FAILED: %s", r.Failure)
	}
	r.printVerdicts(w)
}

func (r *Report) printVerdicts(w io.Writer) {
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(w, format+"\n", args...) }
	for _, v := range r.Verdicts {
		switch {
		case len(v.Violations) > 0:
			p("BROKEN: %s (%d checked)", v.Name, v.Checked)
			for _, text := range v.Violations {
				p("  %s", text)
			}
		case !v.Good():
			p("INCONCLUSIVE: %s: %s", v.Name, v.Problem())
		case v.Note != "":
			p("ok: %s (%d checked; %s)", v.Name, v.Checked, v.Note)
		default:
			p("ok: %s (%d checked)", v.Name, v.Checked)
		}
	}
}

// missed returns the faults that were possible but never chosen.
func (r *Report) missed() []string {
	return slices.DeleteFunc(slices.Clone(r.Possible), func(name string) bool {
		return slices.ContainsFunc(r.Events, func(e nemesis.Event) bool { return e.Fault == name })
	})
}

// faultSummary holds the statistics of one kind of fault.
type faultSummary struct {
	name           string
	times, without int
	// gap is the longest interval without an acknowledged save that overlapped the fault.
	gap time.Duration
	// outcomes counts the results of a fault that can end in several ways.
	outcomes outcomes
}

// outcomes counts the outcomes of a fault by name.
type outcomes map[string]int

// String returns the counts, sorted by name.
func (o outcomes) String() string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(o)) {
		list = append(list, fmt.Sprintf("%d %s", o[name], name))
	}
	return strings.Join(list, ", ")
}

func (r *Report) faults() (list []faultSummary) {
	gaps := gaps(r.Ops)
	byName := map[string]*faultSummary{}
	for _, e := range r.Events {
		f := byName[e.Fault]
		if f == nil {
			f = &faultSummary{name: e.Fault, outcomes: outcomes{}}
			byName[e.Fault] = f
		}
		if f.times++; e.Error != "" {
			f.without++
		}
		if e.Outcome != "" {
			f.outcomes[e.Outcome]++
		}
		for _, g := range gaps {
			if g[0] < e.End && e.Begin < g[1] {
				f.gap = max(f.gap, g[1]-g[0])
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, *byName[name])
	}
	return list
}

// gaps returns the intervals between consecutive acknowledged saves.
func gaps(ops []history.Op) (gaps [][2]time.Duration) {
	var ends []time.Duration
	for _, op := range ops {
		if op.Kind == history.Save && op.Outcome == history.OK {
			ends = append(ends, op.Return)
		}
	}
	slices.Sort(ends)
	for i := 1; i < len(ends); i++ {
		gaps = append(gaps, [2]time.Duration{ends[i-1], ends[i]})
	}
	return gaps
}
