// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package testseed gives randomised tests their seed. The Makefile sets TEST_SEED from the
// commit's hash, so one commit always runs the same cases. Without the variable each test
// draws a seed.
package testseed

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// given is read before TestMain, which may clear the environment.
var given = os.Getenv("TEST_SEED") //nolint:forbidigo // tests have no other common setting

// Of returns the seed of a test, and logs how to repeat the test with it.
func Of(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if given != "" {
		var err error
		if seed, err = strconv.ParseUint(given, 10, 64); err != nil {
			t.Fatalf("TEST_SEED must be a whole number: %v", err)
		}
	}
	t.Logf("TEST_SEED=%d repeats this test", seed)
	return seed
}
