// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// tracer uses strace to log the fsyncs of nodes. Tracing slows the nodes, so the benchmark counts
// fsyncs in a separate run. It does not need root, because the nodes are children of this process.
// The zero value traces nothing.
type tracer struct {
	strace string // the path of the strace executable
	dir    string // holds one output file per node
	delays bool   // adds fsyncDelay to each fsync
}

// newTracer returns a tracer, the zero value if strace is not installed.
func newTracer() tracer {
	strace, _ := exec.LookPath("strace") // "" means that it is missing
	return tracer{strace: strace}
}

// begin returns the command prefix that traces the named node.
func (t tracer) begin(name string) []string {
	if t.strace == "" {
		return nil
	}
	line := []string{
		t.strace, "-f", "--seccomp-bpf", "-qq", "-e", "signal=none", "-e", "trace=fsync,fdatasync",
		"-o", filepath.Join(t.dir, name+".strace"),
	}
	if t.delays {
		line = append(line, "-e", fmt.Sprint("inject=fsync,fdatasync:delay_exit=", fsyncDelay.Microseconds()))
	}
	return line
}

// fsyncs returns the total number of fsyncs by all nodes so far.
func (t tracer) fsyncs() (int64, error) {
	if t.strace == "" {
		return 0, nil
	}
	files, err := filepath.Glob(filepath.Join(t.dir, "*.strace"))
	if err != nil {
		return 0, err
	}
	count := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return 0, err
		}
		count += bytes.Count(text, []byte("sync(")) // counts each call once, because the pattern does not match strace's "resumed" lines
	}
	return int64(count), nil
}
