// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package procfs

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// Files is the root directory of the proc and sys file systems. It is "/" except in tests.
type Files string

// Cgroup is the version 1 or 2 control group that accounts for a process's memory. It remains
// usable after the process exits.
type Cgroup struct {
	files Files
	cgroupFiles
	name string // path of the group, relative to the visible root
}

// cgroupFiles holds the file names of one cgroup version.
type cgroupFiles struct {
	dir, usage, kills, pressure string
	limits                      []string
	// cached lists the memory.stat fields for memory that the kernel reclaims before it kills a
	// process.
	cached []string
}

var (
	version1 = cgroupFiles{
		dir: "sys/fs/cgroup/memory", usage: "memory.usage_in_bytes", kills: "memory.oom_control",
		limits: []string{"memory.limit_in_bytes"}, cached: []string{"total_active_file", "total_inactive_file"},
	}
	version2 = cgroupFiles{
		dir: "sys/fs/cgroup", usage: "memory.current", kills: "memory.events", pressure: "memory.pressure",
		limits: []string{"memory.high", "memory.max"}, cached: []string{"active_file", "inactive_file", "slab_reclaimable"},
	}
)

// GroupOf returns the cgroup of a process, given its PID or "self". It parses lines such as
// "4:memory:/some/group" (version 1) and "0::/some/group" (version 2).
func (f Files) GroupOf(process string) Cgroup {
	g := Cgroup{f, version2, "/"}
	for line := range strings.Lines(f.read(path.Join("proc", process, "cgroup"))) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, name, _ := strings.Cut(line, ":")
		name = path.Clean("/" + name)
		if controllers == "" {
			g.name = name
		}
		for controller := range strings.SplitSeq(controllers, ",") {
			if controller == "memory" {
				return Cgroup{f, version1, name}
			}
		}
	}
	return g
}

// Memory describes a cgroup's memory usage.
type Memory struct {
	// Used is the memory in use, excluding the page cache, and Limit is its limit. IsBounded is
	// set if the cgroup or an ancestor has a limit. Otherwise both values are for the whole
	// machine.
	Used, Limit uint64
	IsBounded   bool
	// Kills counts the OOM kills in the cgroup.
	Kills uint64
	// Stalled is the fraction of the last 10 s in which all processes were stalled on memory.
	Stalled float64
}

// Memory returns the current memory usage.
func (g Cgroup) Memory() Memory {
	machine := g.files.read("proc/meminfo")
	m := Memory{Limit: 1024 * field(machine, "MemTotal:")}
	m.Used = m.Limit - min(m.Limit, 1024*field(machine, "MemAvailable:"))
	within := g.name
	for within != "/" && g.files.read(path.Join(g.dir, within, g.usage)) == "" {
		within = path.Dir(within) // try the parent directory, because inside a container the cgroup is mounted under a shorter path
	}
	m.Kills = field(cmp.Or(g.files.read(path.Join(g.dir, within, g.kills)), g.files.read("proc/vmstat")), "oom_kill")
	m.Stalled = stalled(cmp.Or(g.files.read(path.Join(g.dir, within, g.pressure)), g.files.read("proc/pressure/memory")))
	for ; ; within = path.Dir(within) {
		dir := path.Join(g.dir, within)
		for _, name := range g.limits {
			if limit := g.files.number(path.Join(dir, name)); limit > 0 && (m.Limit == 0 || limit < m.Limit) {
				m.Limit, m.IsBounded, m.Used = limit, true, g.files.number(path.Join(dir, g.usage))
				stat := g.files.read(path.Join(dir, "memory.stat"))
				for _, name := range g.cached {
					m.Used -= min(m.Used, field(stat, name))
				}
			}
		}
		if within == "/" {
			return m
		}
	}
}

// read returns the contents of a file, or "" on error.
func (f Files) read(name string) string {
	data, err := os.ReadFile(filepath.Join(string(f), filepath.FromSlash(name)))
	if err != nil {
		return ""
	}
	return string(data)
}

// number returns the number in a file. It returns 0 if the file contains anything else, such as
// "max".
func (f Files) number(name string) uint64 {
	n, err := strconv.ParseUint(strings.TrimSpace(f.read(name)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// field returns the number that follows name in text, or 0 if there is none.
func field(text, name string) uint64 {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == name {
			n, _ := strconv.ParseUint(words[1], 10, 64) // 0 if invalid
			return n
		}
	}
	return 0
}

// stalled returns the avg10 value, as a fraction, from a line such as "full avg10=12.50 avg60=...".
func stalled(pressure string) float64 {
	_, full, _ := strings.Cut(pressure, "full avg10=")
	percent, _, _ := strings.Cut(full, " ")
	share, err := strconv.ParseFloat(percent, 64)
	if err != nil {
		return 0
	}
	return share / 100
}
