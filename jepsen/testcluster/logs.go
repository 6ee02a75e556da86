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

// panicked is the message that a node logs when it recovers from a panic in a call. The client sees
// only an internal error, which looks like a transport error.
var panicked = []byte("call panicked")

// Panics searches the full logs of all nodes for calls that panicked. It returns the matches and
// the number of logs.
func (r *Cluster) Panics() (found []string, logs int, err error) {
	var errs []error
	for _, node := range r.Nodes() {
		lines, err := linesWith(node.Log, panicked)
		if errors.Is(err, os.ErrNotExist) {
			continue // no node has ever run at this index
		}
		errs = append(errs, err)
		logs++
		for _, line := range lines {
			found = append(found, fmt.Sprintf("node %s: %s; see %s", node.Name, line, node.Log))
		}
	}
	return found, logs, errors.Join(errs...)
}

// linesWith returns the first 500 bytes of each line of a file that contains text.
func linesWith(path string, text []byte) (lines []string, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	in := bufio.NewReaderSize(f, 64<<10)
	for {
		line, err := in.ReadSlice('\n') // an overlong line is split into several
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
