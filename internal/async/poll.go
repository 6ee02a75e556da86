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

// Answer is what one node has answered, or why it has not.
type Answer[T any] struct {
	Node  string
	Value T
	Err   error
}

// PollEach asks all nodes at once, and yields one answer for each node, in the order of arrival. The
// context of ask ends after timeout, or when the caller leaves the loop; ask must then return soon.
// No call of ask outlives the loop.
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

// PollAll is [PollEach] for a caller that waits for all nodes. It returns the answers by node, and leaves
// out the nodes for which ask has failed.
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
