// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser/internal/async"
)

// concurrency is the number of agents that an operation reads or changes at once.
const concurrency = 16

// collect calls find for all items concurrently. It returns their results in the order of items, and the
// first error. An error cancels no other call.
func collect[T, R any](ctx context.Context, items []T, find func(context.Context, T) ([]R, error)) ([]R, error) {
	results := make([][]R, len(items))
	err := async.Each(len(items), concurrency, func(i int) (err error) {
		if err := ctx.Err(); err != nil {
			return err
		}
		results[i], err = find(ctx, items[i])
		return err
	})
	if err != nil {
		return nil, err
	}
	return slices.Concat(results...), ctx.Err()
}

// filter is like collect, but returns the items for which keep returns true.
func filter[T any](ctx context.Context, items []T, keep func(context.Context, T) (bool, error)) ([]T, error) {
	return collect(ctx, items, func(ctx context.Context, item T) ([]T, error) {
		if isKept, err := keep(ctx, item); err != nil || !isKept {
			return nil, err
		}
		return []T{item}, nil
	})
}

// each is like collect for calls without a result.
func each[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	_, err := filter(ctx, items, func(ctx context.Context, item T) (bool, error) { return false, do(ctx, item) })
	return err
}
