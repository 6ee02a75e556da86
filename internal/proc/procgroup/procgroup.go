// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package procgroup starts child processes in their own process groups, and signals them. On
// systems other than Unix, only the child itself can be reached, and it can only be killed.
package procgroup

import "os"

// Target is the recipient of signals: a single process, or the process group that it leads. Its
// methods ignore errors, because a process may exit at any time.
type Target struct {
	process *os.Process
	group   bool
}

// Group returns the process group of p, which must have been started with [Attr].
func Group(p *os.Process) Target { return Target{process: p, group: true} }

// Single returns a target that consists only of p.
func Single(p *os.Process) Target { return Target{process: p} }
