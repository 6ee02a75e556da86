// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testutil

import (
	"os"
	"strconv"
	"testing"
)

// DefaultSeed is the seed of all tests if TEST_SEED is not set. It equals the content of .ci/seed.
const DefaultSeed uint64 = 1

// envSeed is the value of TEST_SEED. It is read at initialization, because TestMain may clear the
// environment.
var envSeed = os.Getenv("TEST_SEED") //nolint:forbidigo // unlike a flag, an environment variable reaches all test binaries

// Seed returns the seed of a test, and logs how to repeat the test with it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := DefaultSeed
	if envSeed != "" {
		var err error
		if seed, err = strconv.ParseUint(envSeed, 10, 64); err != nil {
			t.Fatalf("TEST_SEED must be a whole number: %v", err)
		}
	}
	t.Logf("TEST_SEED=%d repeats this test", seed)
	return seed
}
