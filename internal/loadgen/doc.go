// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package loadgen generates load and synthetic agent histories for benchmarks.
//
// It has many clients make calls at once, and counts how long the calls take. The
// commands of "hawser bench", the comparison in the folder tools/bench and the trials share it.
//
// [GenerateTrace] makes synthetic histories of agents for tests, benchmarks and
// demonstrations: the sequence of whole states that an agent would save.
//
// The shape is measured from real runs of several agents: a state is JSON that
// holds the whole message history; a step adds 2.6 KB at the median and 179 KB
// once in a hundred; small fields near the front change at every step; long
// runs condense their history 3 to 7 times by cutting 60 to 770 KB out of its
// middle; states reach 2.8 MB and compress about six-fold.
//
// Histories are deterministic: one seed gives the same bytes everywhere.
package loadgen
