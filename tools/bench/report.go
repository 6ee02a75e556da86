// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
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
	if o.tracer.delays {
		return fmt.Sprintf("make bench-delays ROUNDS=%d DURATION=%s", o.rounds, o.duration)
	}
	line := fmt.Sprintf("make bench-peers ROUNDS=%d DURATION=%s", o.rounds, o.duration)
	if len(o.systems) < len(allSystems) {
		line += " SYSTEMS=" + strings.Join(o.systems, ",")
	}
	if len(o.works) < len(allWorkloads) {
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

// median returns the round with the median rate for a system and workload.
func (r *report) median(system, work string) (result, bool) {
	var rounds []result
	for _, x := range r.Results {
		if x.System == system && x.Work == work {
			rounds = append(rounds, x)
		}
	}
	if len(rounds) == 0 {
		return result{}, false
	}
	slices.SortFunc(rounds, func(a, b result) int { return cmp.Compare(a.PerSecond, b.PerSecond) })
	return rounds[len(rounds)/2], true
}

// table formats the results as Markdown.
func (r *report) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "`%s` on %s.\n\n", r.Command, r.Machine)
	b.WriteString("| work | system | per second | p50 | p99 | CPU time per call, nodes + client | written per call, at most | fsyncs per call |\n|---|---|---|---|---|---|---|---|\n")
	for _, w := range allWorkloads {
		title := w.title
		for _, s := range allSystems {
			x, found := r.median(s.name, w.name)
			if !found {
				continue
			}
			fmt.Fprintf(&b, "| %s | %s | ", title, s.title)
			title = ""
			if x.Error != "" {
				fmt.Fprintf(&b, "failed | | | | | |\n")
				continue
			}
			failed := ""
			if x.Failed > 0 {
				failed = fmt.Sprintf(" (%d of %d failed)", x.Failed, x.Failed+x.Calls)
			}
			fmt.Fprintf(&b, "%s%s | %s ms | %s ms | %s + %s µs | %s KB | %s |\n", short(x.PerSecond), failed, short(x.P50), short(x.P99), short(x.NodesCPU), short(x.ClientCPU), short(x.Written/1000), r.fsyncs(s.name, w.name))
		}
	}
	b.WriteString("\n")
	for _, s := range allSystems {
		if why := r.Skipped[s.name]; why != "" {
			fmt.Fprintf(&b, "%s was skipped: %s.\n", s.title, why)
		}
	}
	if n := len(r.FloorMs); n > 0 {
		fmt.Fprintf(&b, "With %v added to each fsync and %v to each packet, one fsync and two round trips take %.2f ms.\n",
			fsyncDelay, hopDelay, slices.Sorted(slices.Values(r.FloorMs))[n/2])
	}
	if why := r.Skipped["fsyncs"]; why != "" {
		fmt.Fprintf(&b, "Fsyncs were skipped: %s.\n", why)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Versions)) {
		fmt.Fprintf(&b, "%s %s. ", titleOf(name), r.Versions[name])
	}
	return strings.TrimSpace(b.String()) + "\n"
}

// cpuRatios returns one line per workload and system, with the CPU time of nodes and client per call
// as a multiple of etcd's.
func (r *report) cpuRatios() string {
	var b strings.Builder
	for _, w := range allWorkloads {
		etcd, found := r.median("etcd", w.name)
		if !found || etcd.Error != "" {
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
const page = `# Compared with etcd, NATS and PostgreSQL

%s

![Calls per second of each system](peers.svg)

[Performance](../../../docs/performance.md) explains these results, and has further measurements.

## How it is measured

- All clients are written in Go. The nodes and the load share one machine, and only one system runs at a time. Each round starts with empty nodes and runs the workloads in order, so a workload also pays for the compactions and flushes that the previous workload left. If ` + "`ROUNDS`" + ` is more than 1, the table shows the median round.
- A save returns when it is on the disks of a majority. For PostgreSQL, that is the primary and its one synchronous standby. NATS needs ` + "`sync_interval: always`" + ` for this, because by default it syncs every two minutes. All other settings are the defaults, except size limits.
- Hawser, etcd and PostgreSQL keep old states. The bucket of NATS keeps only the newest state.
- PostgreSQL uses the tables of LangGraph's checkpointer, and 90 connections. With the other systems, every 64 clients share one connection. Hawser's client finds the leader. The clients of etcd and NATS talk to any node, which forwards to the leader when necessary.
- A client begins its next call when its previous call has returned. The exception is the workload in which 1,000 calls begin each second. There, a call's time counts from when the call was due, so it includes the wait behind slow calls.
- The histories have the shape of real agents' states, and are the same for all systems. Hawser sends and stores only the changes, and the other systems get the whole state with each save. The first save of each agent is not measured; Hawser sends that state whole too. The measured saves are 351 for 9 agents, and 704 for 64 agents.
- A restore sees every save that has returned. The leaders of Hawser and etcd first confirm their leadership with the other nodes. The leader of NATS and the primary of PostgreSQL answer alone.
- CPU time and written bytes are the sums over all processes, from ` + "`/proc`" + `. Do not compare systems by written bytes. When a file is rewritten in place, as PostgreSQL's log is, Linux can count 1 MiB although only 8 KiB reach the disk.
- ` + "`strace`" + ` counts the fsyncs in a separate round. ` + "`strace`" + ` slows the nodes, so more saves share an fsync in that round.
- If the package ` + "`postgresql`" + ` or ` + "`strace`" + ` is missing, the run skips the measurements that need it, and says so.
`

func (r *report) page() string {
	return strings.Replace(page, "%s", strings.TrimSpace(r.table()), 1)
}
