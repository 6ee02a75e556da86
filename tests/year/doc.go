// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package year runs three real nodes through a year, in about ten minutes. It needs Linux on amd64, and
// Python. "make suite NAME=year" runs the test, and "make year-costs" runs it with more load.
//
// The nodes' wall clocks start a year in the past. In each of 36 rounds, a shop in Go and the same
// shop in Python do ten days' work. The clocks then advance, and the leader restarts, because the
// cluster's time jumps only at an election. No guard of the clock is disabled. The programs keep the
// machine's clock.
package year
