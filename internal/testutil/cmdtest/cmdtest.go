// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"iter"
	"os"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// NoError stops the test if err is not nil.
func NoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WantFile fails the test unless the file at path has the given content and mode.
func WantFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || string(got) != content {
		t.Errorf("%s holds %q, %v; want %q", path, got, err, content)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != mode {
		t.Errorf("%s has mode %v, %v; want %v", path, info.Mode(), err, mode)
	}
}

// NoEnv is a getenv function for an empty environment.
func NoEnv(string) string { return "" }

// Seq yields the items, and then yields the final error if that is not nil.
func Seq[T any](last error, items ...T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
		}
		if last != nil {
			yield(*new(T), last)
		}
	}
}

// ManyAgents returns n agents whose names need escaping.
func ManyAgents(n int) []hawser.Agent {
	agents := make([]hawser.Agent, n)
	for i := range agents {
		agents[i] = hawser.Agent{ID: hawser.AgentID{Namespace: "default", Name: "a\u202e<&>"}, Head: uint64(i)}
	}
	return agents
}

// CommandTimeout limits one command line in the tests with real processes.
const CommandTimeout = 3 * time.Minute

// FilesIn returns the names of the files in dir.
func FilesIn(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}
