// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/loadgen"
)

// report is the result as JSON. Keys are stable: add, never rename.
type report struct {
	Machine machine `json:"machine"`
	Command string  `json:"command"`
	Begun   string  `json:"begun"`
	// Versions and Skipped are keyed by system. Skipped holds the reason that a system did not run.
	Versions map[string]string `json:"versions"`
	Skipped  map[string]string `json:"skipped"`
	// Results has one entry per system, workload and round.
	Results []result `json:"results"`
	// Traced holds the results of the separate runs that count fsyncs with strace. Tracing distorts
	// their timings.
	Traced []result `json:"traced"`
	// FloorMs holds the time of one fsync and two round trips in each round of a run with delays.
	FloorMs []float64 `json:"floor_ms,omitempty"`
}

// machine describes the machine that ran the benchmark.
type machine struct {
	Processor  string  `json:"processor"`
	Processors int     `json:"processors"`
	System     string  `json:"system"`
	FsyncMs    float64 `json:"fsync_ms"` // median time to write and fsync 4 KiB in the nodes' data directory
}

func (m machine) String() string {
	return fmt.Sprintf("%d x %s, %s, an fsync takes %.2f ms", m.Processors, m.Processor, m.System, m.FsyncMs)
}

func newReport(o options) (*report, error) {
	m := machine{Processor: "unknown processor", Processors: runtime.NumCPU(), System: "Linux " + firstLine("/proc/sys/kernel/osrelease")}
	for line := range strings.Lines(fileText("/proc/cpuinfo")) {
		if name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == "model name" {
			m.Processor = strings.TrimSpace(value)
			break
		}
	}
	var err error
	if m.FsyncMs, err = fsyncTime(o.dir); err != nil {
		return nil, err
	}
	return &report{
		Machine: m, Command: o.command(), Begun: time.Now().UTC().Format(time.RFC3339),
		Versions: map[string]string{}, Skipped: map[string]string{}, Results: []result{},
	}, nil
}

// command returns the command line that repeats the run.
func (o options) command() string {
	if o.roundTrip > 0 {
		return fmt.Sprintf("make bench-delays RTT=%s ROUNDS=%d DURATION=%s", o.roundTrip, o.rounds, o.duration)
	}
	if o.tracer.delays {
		return fmt.Sprintf("make bench-delays ROUNDS=%d DURATION=%s", o.rounds, o.duration)
	}
	line := fmt.Sprintf("make bench-peers ROUNDS=%d DURATION=%s", o.rounds, o.duration)
	if !slices.Equal(o.systems, names(defaultSystems)) {
		line += " SYSTEMS=" + strings.Join(o.systems, ",")
	}
	if !slices.Equal(o.works, names(defaultWorkloads)) {
		line += " WORKS=" + strings.Join(o.works, ",")
	}
	if !o.fsyncs {
		line += " FSYNCS=false"
	}
	return line
}

func fileText(path string) string {
	text, _ := os.ReadFile(path) // an unreadable file is left out of the report
	return string(text)
}

func firstLine(path string) string {
	line, _, _ := strings.Cut(fileText(path), "\n")
	return line
}

// fsyncTime returns the median time of appending 4 KiB to a file in a folder, and syncing it.
func fsyncTime(dir string) (float64, error) {
	file, err := os.CreateTemp(dir, "hawser-bench-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.Remove(file.Name()) }()
	times := make([]float64, 101)
	for i := range times {
		begin := time.Now()
		_, writeErr := file.Write(make([]byte, 4096))
		if err := errors.Join(writeErr, file.Sync()); err != nil {
			return 0, errors.Join(err, file.Close())
		}
		times[i] = float64(time.Since(begin)) / float64(time.Millisecond)
	}
	slices.Sort(times)
	return loadgen.Round(times[len(times)/2]), file.Close()
}

// rounds returns the results of a system and workload, sorted by their figures.
func (r *report) rounds(system, work string) (rounds []result) {
	for _, x := range r.Results {
		if x.System == system && x.Work == work {
			rounds = append(rounds, x)
		}
	}
	slices.SortFunc(rounds, compareFigures)
	return rounds
}

// median returns the median round of a system and workload, or a failed round if there is one.
func (r *report) median(system, work string) (result, bool) {
	rounds := r.rounds(system, work)
	if len(rounds) == 0 {
		return result{}, false
	}
	if i := slices.IndexFunc(rounds, func(x result) bool { return x.Error != "" }); i >= 0 {
		return rounds[i], true
	}
	return medianRound(rounds), true
}

// failures returns the errors of all failed measurements.
func (r *report) failures() error {
	var errs []error
	for _, x := range slices.Concat(r.Results, r.Traced) {
		if x.Error != "" {
			errs = append(errs, fmt.Errorf("%s, %s: %s", x.System, x.Work, x.Error))
		}
	}
	return errors.Join(errs...)
}

// spread formats the lowest and the highest figure among the rounds of x's system and workload.
func (r *report) spread(x result) string {
	rounds := r.rounds(x.System, x.Work)
	return short(rounds[0].figure()) + " to " + short(rounds[len(rounds)-1].figure())
}

var (
	rateColumns = []string{"per second", "range", "p50", "p99", "CPU time per call, nodes + client", "written per call, at most", "fsyncs per call"}
	gapColumns  = []string{"gap", "range"}
)

// cells formats x for rateColumns or gapColumns.
func (r *report) cells(w workload, x result) string {
	switch {
	case x.Error != "":
		return "failed"
	case w.isFailover():
		return fmt.Sprintf("%s ms | %s ms", short(x.GapMs), r.spread(x))
	}
	rate := short(x.PerSecond)
	if x.Failed > 0 {
		rate += fmt.Sprintf(" (%d of %d failed)", x.Failed, x.Failed+x.Calls)
	}
	return fmt.Sprintf("%s | %s | %s ms | %s ms | %s + %s µs | %s KB | %s",
		rate, r.spread(x), short(x.P50), short(x.P99), short(x.NodesCPU), short(x.ClientCPU), short(x.Written/1000), r.fsyncs(x.System, x.Work))
}

// section formats the results of the selected workloads as one table. It returns "" if there are none.
func (r *report) section(columns []string, isSelected func(workload) bool) string {
	var rows strings.Builder
	for _, w := range allWorkloads {
		title := w.title
		for _, s := range allSystems {
			if x, found := r.median(s.name, w.name); found && isSelected(w) {
				fmt.Fprintf(&rows, "| %s | %s | %s |\n", title, s.title, r.cells(w, x))
				title = ""
			}
		}
	}
	if rows.Len() == 0 {
		return ""
	}
	return fmt.Sprintf("| work | system | %s |\n|%s\n%s\n", strings.Join(columns, " | "), strings.Repeat("---|", 2+len(columns)), rows.String())
}

// table formats the results as Markdown.
func (r *report) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "`%s` on %s.\n\n", r.Command, r.Machine)
	b.WriteString(r.section(rateColumns, func(w workload) bool { return !w.isFailover() }))
	b.WriteString(r.section(gapColumns, workload.isFailover))
	for _, s := range allSystems {
		if why := r.Skipped[s.name]; why != "" {
			fmt.Fprintf(&b, "%s was skipped: %s.\n", s.title, why)
		}
	}
	if len(r.FloorMs) > 0 {
		fmt.Fprintf(&b, "With %v added to each fsync and %v to each packet, one fsync and two round trips take %.2f ms.\n",
			fsyncDelay, hopDelay, medianOf(r.FloorMs))
	}
	if why := r.Skipped["fsyncs"]; why != "" {
		fmt.Fprintf(&b, "Fsyncs were skipped: %s.\n", why)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Versions)) {
		fmt.Fprintf(&b, "%s: %s. ", titleOf(name), r.Versions[name])
	}
	return strings.TrimSpace(b.String()) + "\n"
}

// cpuRatios returns one line per workload and system, with the CPU time of nodes and client per call
// as a multiple of etcd's.
func (r *report) cpuRatios() string {
	var b strings.Builder
	for _, w := range allWorkloads {
		etcd, found := r.median("etcd", w.name)
		if !found || etcd.Error != "" || w.isFailover() {
			continue
		}
		for _, s := range allSystems {
			if x, found := r.median(s.name, w.name); found && x.Error == "" && s.name != "etcd" {
				fmt.Fprintf(&b, "%s: %s uses %.2f times the CPU time of etcd\n", w.title, s.title, (x.NodesCPU+x.ClientCPU)/(etcd.NodesCPU+etcd.ClientCPU))
			}
		}
	}
	return b.String()
}

// fsyncs formats the number of fsyncs per call, summed over all nodes. It returns "" if that is
// unknown.
func (r *report) fsyncs(system, work string) string {
	for _, x := range r.Traced {
		if x.System == system && x.Work == work && x.Error == "" {
			return fmt.Sprintf("%.2f", x.Fsyncs)
		}
	}
	return ""
}

func titleOf(system string) string {
	return allSystems[slices.Index(names(allSystems), system)].title
}

// short formats x with one decimal below 10, and as an integer otherwise: 1.2, 12, 1,234.
func short(x float64) string {
	switch {
	case x >= 999.5:
		n := int64(math.Round(x))
		return fmt.Sprintf("%d,%03d", n/1000, n%1000)
	case x >= 9.95:
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.1f", x)
}

func (r *report) write(dir string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "peers.json"), append(text, '\n'), 0o644),
		os.WriteFile(filepath.Join(dir, "peers.md"), []byte(r.page()), 0o644),
		os.WriteFile(filepath.Join(dir, "peers.svg"), []byte(r.chart()), 0o644),
	)
}

// regenerate rewrites the page and the chart from the peers.json of an earlier run.
func regenerate(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, "peers.json"))
	if err != nil {
		return err
	}
	var r report
	if err := json.Unmarshal(text, &r); err != nil {
		return fmt.Errorf("peers.json: %w", err)
	}
	return r.write(dir)
}

// page is the template of results/peers.md. The table of results replaces %s.
//
//go:embed page.tmpl
var page string

func (r *report) page() string {
	return strings.Replace(page, "%s", strings.TrimSpace(r.table()), 1)
}
