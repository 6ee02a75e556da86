// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"sync"
	"testing"
	"time"
)

// Claim: a released lock is free, even if another goroutine is checking the holder at that moment.
// Method: a step acquires the lock repeatedly while a transaction checks it.
func TestStateLock_ReleaseDuringCheck(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	f, over := newStateLock(), make(chan struct{})
	var others sync.WaitGroup
	others.Go(func() {
		for {
			select {
			case <-over:
				return
			default:
				f.release("transaction 1") // has no effect, because the transaction does not hold the lock
			}
		}
	})
	defer others.Wait()
	defer close(over)
	for i := range 200_000 {
		if err := f.acquire(ctx, nil, stepHolder); err != nil {
			t.Fatalf("turn %d: it was given back and is not free: %v", i, err)
		}
		f.release(stepHolder)
	}
}

// Claim: the lock is reentrant for a transaction, and others wait until the transaction releases
// it.
func TestStateLock_Exclusive(t *testing.T) {
	f := newStateLock()
	for range 2 {
		if err := f.acquire(t.Context(), nil, "transaction 1"); err != nil {
			t.Fatal(err)
		}
	}
	stop := make(chan struct{})
	close(stop)
	f.release(stepHolder)
	if err := f.acquire(t.Context(), stop, stepHolder); err != ErrStopping { //nolint:errorlint // the error is not wrapped
		t.Fatalf("a step takes what a transaction has: %v", err)
	}
	f.release("transaction 1")
	if err := f.acquire(t.Context(), nil, stepHolder); err != nil || !f.heldBy(stepHolder) || f.heldBy("transaction 1") {
		t.Fatalf("the step has it: %t, %v", f.heldBy(stepHolder), err)
	}
}
