// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package procfs

import (
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// tick is the unit of times in /proc on every architecture that Go supports.
const tick = 10 * time.Millisecond

// Process is a snapshot of a process's status.
type Process struct {
	ID, Parent, Group int
	// State is the one-letter process state, such as "T" for stopped by a signal.
	State string
	// Started is the start time in ticks since boot. It distinguishes the process from a later one
	// with the same ID.
	Started string
	// CPUTime is the CPU time of the process and its reaped children.
	CPUTime time.Duration
}

// Runs reports whether the process exists and is not a zombie.
func (p Process) Runs() bool { return p.State != "" && p.State != "Z" && p.State != "X" }

// Processes lists all processes.
func Processes() iter.Seq[Process] {
	return func(yield func(Process) bool) {
		dirs, _ := filepath.Glob("/proc/[0-9]*") // Glob fails only for an invalid pattern
		for _, dir := range dirs {
			id, err := strconv.Atoi(filepath.Base(dir))
			if err != nil {
				continue
			}
			if p, found := FindProcess(id); found && !yield(p) {
				return
			}
		}
	}
}

// CPUTime returns the CPU time of a process and its descendants.
func CPUTime(id int) (sum time.Duration) {
	for _, p := range Family(id) {
		sum += p.CPUTime
	}
	return sum
}

// Listens reports whether a process or one of its descendants listens on a TCP port.
func Listens(id int) bool {
	const state, inode, listen = 3, 9, "0A" // state and inode are column indexes in /proc/net/tcp, and listen is the code of the LISTEN state
	listening := map[string]bool{}
	for _, table := range []string{"net/tcp", "net/tcp6"} {
		data, _ := os.ReadFile(file(id, table)) // an unreadable table counts as having no sockets
		for line := range strings.Lines(string(data)) {
			if fields := strings.Fields(line); len(fields) > inode && fields[state] == listen {
				listening["socket:["+fields[inode]+"]"] = true
			}
		}
	}
	for _, p := range Family(id) {
		links, _ := filepath.Glob(file(p.ID, "fd/*")) // Glob fails only for an invalid pattern
		for _, link := range links {
			if target, err := os.Readlink(link); err == nil && listening[target] {
				return true
			}
		}
	}
	return false
}

// Family returns a process and its descendants.
func Family(id int) (all []Process) {
	root, _ := FindProcess(id)
	children := map[int][]Process{}
	for p := range Processes() {
		children[p.Parent] = append(children[p.Parent], p)
	}
	for left := []Process{root}; root.ID != 0 && len(left) > 0; left = left[1:] {
		all = append(all, left[0])
		left = append(left, children[left[0].ID]...)
		delete(children, left[0].ID)
	}
	return all
}

// FindProcess returns the process with the given ID, and reports whether it exists.
func FindProcess(id int) (p Process, found bool) {
	stat, err := os.ReadFile(file(id, "stat"))
	if err != nil {
		return p, false
	}
	return parse(id, string(stat))
}

// parse parses "PID (NAME) STATE PARENT GROUP ...". The start time is the 20th field after the
// name.
func parse(id int, stat string) (p Process, ok bool) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // the name may contain any character
	if len(fields) < 20 {
		return p, false
	}
	p = Process{ID: id, State: fields[0], Started: fields[19]}
	for _, field := range fields[11:15] {
		ticks, _ := strconv.ParseInt(field, 10, 64) // 0 if invalid
		p.CPUTime += time.Duration(ticks) * tick
	}
	var err1, err2 error
	p.Parent, err1 = strconv.Atoi(fields[1])
	p.Group, err2 = strconv.Atoi(fields[2])
	return p, err1 == nil && err2 == nil
}

// Arguments returns the command line of a process, or nil if the process has exited.
func Arguments(id int) []string { return words(id, "cmdline") }

// Environ returns the initial environment of a process. It is empty for another user's process.
func Environ(id int) map[string]string {
	env := map[string]string{}
	for _, variable := range words(id, "environ") {
		name, value, _ := strings.Cut(variable, "=")
		if _, known := env[name]; !known { // the first definition wins
			env[name] = value
		}
	}
	return env
}

func words(id int, name string) []string {
	data, err := os.ReadFile(file(id, name))
	if err != nil || len(data) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00")
}

func file(id int, name string) string { return filepath.Join("/proc", strconv.Itoa(id), name) }
