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

// usage counts the processor time, bytes and fsyncs of processes since their start.
type usage struct {
	nodes, client time.Duration // of processors
	written       int64         // bytes to disk, by the nodes
	fsyncs        int64         // by the nodes, if they are traced
}

func (u usage) since(before usage) usage {
	return usage{nodes: u.nodes - before.nodes, client: u.client - before.client, written: u.written - before.written, fsyncs: u.fsyncs - before.fsyncs}
}

// usageOf sums what nodes have used, with the processes that they started, and says what this
// process has, which is the load.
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
			return u, fmt.Errorf("a node has ended with code %d; the end of its log:\n%s", root.ExitCode(), root.Tail(2000))
		}
	}
	for _, root := range roots {
		for _, p := range procfs.Family(root.PID()) {
			written, err := writtenBytes(p.ID)
			if os.IsNotExist(err) && p.ID != root.PID() {
				continue // the child has ended, and its parent has its figures
			}
			if err != nil {
				return u, err
			}
			u.nodes += p.Computed
			u.written += written
		}
	}
	return u, nil
}

// writtenBytes returns what a process had written to disk, with its children that have ended.
// It is an upper limit: Linux counts a whole folio of its cache, which may have 1 MiB, where some
// bytes of it are rewritten.
func writtenBytes(pid int) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "\nwrite_bytes: ")
	number, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseInt(number, 10, 64)
}
