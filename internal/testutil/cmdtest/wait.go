// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdtest

import (
	"testing"
	"time"
)

// Eventually waits until done returns true, for at most the timeout of one command.
func Eventually(t *testing.T, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(CommandTimeout); !done(); {
		if time.Now().After(deadline) {
			t.Fatal("it did not happen")
		}
	}
}

// Await is like [Eventually], but pauses between calls of ok, and names the condition if it fails.
func Await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(CommandTimeout); !ok(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited %v until %s", CommandTimeout, what)
		}
	}
}
