// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/loadgen"
)

// demoHistory returns the states in dir in numeric order, or a synthetic history if dir is empty.
// It returns at most steps states. If steps is 0, it returns all files, or demoSteps synthetic
// states.
func demoHistory(dir string, steps int, seed uint64) ([][]byte, error) {
	if steps < 0 || steps == 1 {
		return nil, usageErrorf("--steps %d: the leader is killed between two, so at least 2", steps)
	}
	if dir == "" {
		if steps == 0 {
			steps = demoSteps
		}
		return slices.Collect(loadgen.GenerateTrace(seed, steps)), nil
	}
	var states [][]byte
	for state, err := range loadgen.LoadTrace(dir) {
		if err != nil {
			return nil, err
		}
		states = append(states, state)
		if len(states) == steps {
			break
		}
	}
	if len(states) < 2 {
		return nil, fmt.Errorf("%s holds %s, at least 2 are needed", dir, plural(len(states), "state"))
	}
	return states, nil
}

// compare returns an error that describes how a restored state, or the hash in v, differs from the
// saved state.
func compare(saved, restored []byte, v hawser.Version) error {
	want, got := hawser.Hash(sha256.Sum256(saved)), hawser.Hash(sha256.Sum256(restored))
	switch {
	case got != want:
		return fmt.Errorf("restored %d bytes with SHA-256 %s, saved %d bytes with %s", len(restored), got, len(saved), want)
	case !bytes.Equal(saved, restored):
		return fmt.Errorf("the bytes differ though the SHA-256 %s is equal", got)
	case v.SHA256 != want:
		return fmt.Errorf("acknowledged with SHA-256 %s, saved with %s", v.SHA256, want)
	}
	return nil
}
