// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package testutil provides test sizes, random seeds and cost limits.
//
// [Medium], [Long] and [Trial] mark the tests that "make test" skips. "make long" runs all of them
// except the trials. [SkipUnderRace] marks the tests that "make race" skips.
//
// [Seed] returns the seed for a randomized test. It is [DefaultSeed], unless the environment variable
// TEST_SEED selects another seed.
//
// [CheckCosts] compares machine-independent counts, such as allocations, bytes, fsyncs and
// messages, with committed limits. "make generate NAME=costs" updates the limits.
package testutil
