// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"cmp"
	"sync"
)

// Each calls f with every index below n, with at most limit calls at once, and waits for all calls. An
// error stops no other call. Each returns the error with the lowest index. limit must be positive.
func Each(n, limit int, f func(i int) error) error {
	errs := make([]error, n)
	slots := make(chan struct{}, limit)
	var calls sync.WaitGroup
	for i := range n {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			errs[i] = f(i)
		})
	}
	calls.Wait()
	return cmp.Or(errs...)
}
