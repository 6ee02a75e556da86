// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// usage holds the CPU time, written bytes and fsyncs of processes since their start.
type usage struct {
	nodes, client time.Duration // CPU time of all nodes and of the client
	written       int64         // bytes that the nodes wrote to disk
	fsyncs        int64         // fsync calls of the nodes; counted only if the nodes run under strace
}

func (u usage) since(before usage) usage {
	return usage{nodes: u.nodes - before.nodes, client: u.client - before.client, written: u.written - before.written, fsyncs: u.fsyncs - before.fsyncs}
}

// usageOf returns the total usage of the nodes and their descendants, and the CPU time of this
// process, which generates the load.
func usageOf(roots []*localcluster.Process, t tracer) (u usage, err error) {
	if u.fsyncs, err = t.fsyncs(); err != nil {
		return u, err
	}
	var self syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &self); err != nil {
		return u, err
	}
	u.client = time.Duration(self.Utime.Nano() + self.Stime.Nano())
	for _, root := range roots {
		if !root.Running() {
			return u, fmt.Errorf("a node exited with code %d; the end of its log:\n%s", root.ExitCode(), root.Tail(2000))
		}
	}
	for _, root := range roots {
		for _, p := range procfs.Family(root.PID()) {
			written, err := writtenBytes(p.ID)
			if os.IsNotExist(err) && p.ID != root.PID() {
				continue // the child has exited, and its parent's counters include it
			}
			if err != nil {
				return u, err
			}
			u.nodes += p.CPUTime
			u.written += written
		}
	}
	return u, nil
}

// writtenBytes returns the bytes that a process and its exited children have written to disk. The
// result is an upper bound: Linux counts a whole page cache folio, up to 1 MiB, when only part of
// it is rewritten.
func writtenBytes(pid int) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "\nwrite_bytes: ")
	number, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseInt(number, 10, 64)
}
