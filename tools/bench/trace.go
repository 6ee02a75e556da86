// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
)

// tracer has strace write down the fsyncs of nodes, in a turn of its own because that slows them.
// It needs no root, as the nodes are children of this process. The zero value traces nothing.
type tracer struct {
	strace string // the program
	dir    string // where the files are, one a node
}

// newTracer returns a tracer, the zero value if strace is not installed.
func newTracer() tracer {
	strace, _ := exec.LookPath("strace") // "" says that it is missing
	return tracer{strace: strace}
}

// begin returns what begins the command line of a node.
func (t tracer) begin(name string) []string {
	if t.strace == "" {
		return nil
	}
	return []string{
		t.strace, "-f", "--seccomp-bpf", "-qq", "-e", "signal=none", "-e", "trace=fsync,fdatasync",
		"-o", filepath.Join(t.dir, name+".strace"),
	}
}

// fsyncs counts those of all nodes up to now.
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
		count += bytes.Count(text, []byte("sync(")) // not those that are "resumed"
	}
	return int64(count), nil
}
