// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package loadgen generates load and synthetic agent histories for benchmarks.
//
// It runs many concurrent clients and records call latencies. It is shared by "hawser bench", the
// comparison in tools/bench and the trials.
//
// [GenerateTrace] produces the sequence of states that an agent would save, for tests, benchmarks
// and demonstrations.
//
// Its shape is based on real runs of several agents. A state is JSON that holds the whole message
// history. A step adds 2.6 KB at the median and 179 KB at the 99th percentile, and changes a few
// small fields near the front. Long runs condense their history 3 to 7 times by cutting 60 to 770
// KB from the middle. States reach 2.8 MB and compress about six-fold.
//
// Histories are deterministic: a seed gives the same bytes everywhere.
package loadgen
