// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package testutil provides test sizes, random seeds and cost limits.
//
// It marks the tests that "make test" leaves out. "make long" runs all of them except the trials.
//
// [Seed] gives randomised tests their seed. The Makefile sets TEST_SEED from the
// commit's hash, so one commit always runs the same cases. Without the variable each test
// draws a seed.
//
// [CheckCosts] compares what work costs with committed limits: allocations, bytes, fsyncs,
// messages, whatever can be counted and does not depend on the machine. `make costs` writes them.
package testutil
