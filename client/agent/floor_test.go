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
func TestFloor_GiveWhileOthersAsk(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	f, over := newFloor(), make(chan struct{})
	var others sync.WaitGroup
	others.Go(func() {
		for {
			select {
			case <-over:
				return
			default:
				f.give("transaction 1") // does not hold the lock
			}
		}
	})
	defer others.Wait()
	defer close(over)
	for i := range 200_000 {
		if err := f.take(ctx, nil, stepper); err != nil {
			t.Fatalf("turn %d: it was given back and is not free: %v", i, err)
		}
		f.give(stepper)
	}
}

// Claim: the lock is reentrant for a transaction, and others wait until the transaction releases
// it.
func TestFloor_OneAtATime(t *testing.T) {
	f := newFloor()
	for range 2 {
		if err := f.take(t.Context(), nil, "transaction 1"); err != nil {
			t.Fatal(err)
		}
	}
	stop := make(chan struct{})
	close(stop)
	f.give(stepper)
	if err := f.take(t.Context(), stop, stepper); err != ErrStopping { //nolint:errorlint // the error is not wrapped
		t.Fatalf("a step takes what a transaction has: %v", err)
	}
	f.give("transaction 1")
	if err := f.take(t.Context(), nil, stepper); err != nil || !f.has(stepper) || f.has("transaction 1") {
		t.Fatalf("the step has it: %t, %v", f.has(stepper), err)
	}
}
