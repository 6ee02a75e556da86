// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"context"
	"fmt"
	"os"
)

// Other returns the executable that the cluster is not running: the version under test or the
// previous version.
func (r *Cluster) Other() string {
	r.slots.mu.Lock()
	defer r.slots.mu.Unlock()
	if r.slots.runsPrevious {
		return r.program
	}
	return r.Previous
}

// Settle records that all nodes now run the executable program.
func (r *Cluster) Settle(program string) {
	r.slots.mu.Lock()
	defer r.slots.mu.Unlock()
	r.slots.runsPrevious = program == r.Previous
	for i := range r.Nodes() {
		r.Use(i, program)
	}
}

// Switch stops a node gracefully, if it runs, and starts it with another program.
func (r *Cluster) Switch(ctx context.Context, i int, program string) error {
	if r.Running(i) {
		if err := r.Process(i).Stop(ctx); err != nil {
			return fmt.Errorf("switch node %s to %s: %w", r.Nodes()[i].Name, program, err)
		}
		if err := r.Explain(i); err != nil {
			return err
		}
	}
	r.Use(i, program)
	return r.Start(i)
}

// Runs reports whether the process of node i is running program, according to /proc.
func (r *Cluster) Runs(i int, program string) bool {
	if !r.Running(i) {
		return false
	}
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", r.Process(i).PID()))
	return err == nil && exe == program
}
