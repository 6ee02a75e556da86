// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package metric keeps the newest sets of metrics of agents, from [table.Level3] on. The leader
// judges new sets by them, so a new leader and a new process of the agent know what is usual.
//
// An agent has 500 sets at most, and a namespace 64 MiB. When a namespace is full, the agents
// that have had no set for the longest time lose their sets. An agent need not have a version.
// A delete of the agent removes its sets. Sets make no revision and no event, and are in no archive.
package metric
