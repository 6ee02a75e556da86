// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"
)

// Answer is one node's result or error.
type Answer[T any] struct {
	Node  string
	Value T
	Err   error
}

// PollEach calls ask for all nodes in parallel and yields one Answer per node, in order of arrival.
// The context passed to ask is canceled after timeout or when the caller leaves the loop, and ask
// must then return promptly. No call of ask outlives the loop.
func PollEach[T any](ctx context.Context, timeout time.Duration, nodes []string, ask func(ctx context.Context, node string) (T, error)) iter.Seq[Answer[T]] {
	return func(yield func(Answer[T]) bool) {
		var asking sync.WaitGroup
		defer asking.Wait()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		answers := make(chan Answer[T], len(nodes))
		for _, node := range nodes {
			asking.Go(func() {
				value, err := ask(ctx, node)
				answers <- Answer[T]{node, value, err}
			})
		}
		for range nodes {
			if !yield(<-answers) {
				return
			}
		}
	}
}

// PollAll is like [PollEach] but waits for all nodes. It returns the results by node and omits the
// nodes that failed.
func PollAll[T any](ctx context.Context, timeout time.Duration, nodes []string, ask func(ctx context.Context, node string) (T, error)) map[string]T {
	values := make(map[string]T, len(nodes))
	for a := range PollEach(ctx, timeout, nodes, ask) {
		if a.Err == nil {
			values[a.Node] = a.Value
		}
	}
	return values
}

// Except returns a copy of nodes without the excepted nodes.
func Except(nodes []string, excepted ...string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return slices.Contains(excepted, node) })
}
