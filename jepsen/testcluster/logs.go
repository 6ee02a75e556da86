// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// panicked is what a node logs of a defect in a call, with which it does not end: its
// client is told of an internal error, as of one of the transport.
var panicked = []byte("call panicked")

// Panics returns what the logs of all nodes, from their beginning, say of calls that have
// panicked, and how many logs there are.
func (r *Rig) Panics() (found []string, logs int, err error) {
	var errs []error
	for _, node := range r.Nodes() {
		lines, err := linesWith(node.Log, panicked)
		if errors.Is(err, os.ErrNotExist) {
			continue // no node has run there
		}
		errs = append(errs, err)
		logs++
		for _, line := range lines {
			found = append(found, fmt.Sprintf("node %s: %s; see %s", node.Name, line, node.Log))
		}
	}
	return found, logs, errors.Join(errs...)
}

// linesWith returns the beginnings of the lines of a file that have a text.
func linesWith(path string, text []byte) (lines []string, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	in := bufio.NewReaderSize(f, 64<<10)
	for {
		line, err := in.ReadSlice('\n') // the rest of a longer one comes as a line of its own
		if bytes.Contains(line, text) {
			lines = append(lines, string(line[:min(len(line), 500)]))
		}
		switch {
		case errors.Is(err, io.EOF):
			return lines, nil
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return lines, err
		}
	}
}
