// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package metric stores the newest sets of metrics that agents have reported, from [table.Level3]
// on. The leader evaluates new sets against them, so the baseline survives a change of leader and a
// restart of the agent.
//
// An agent has at most 500 sets, and a namespace at most 64 MiB. When a namespace is full, the sets
// of the agents that reported least recently are evicted. An agent need not have a version.
// Deleting the agent removes its sets. Sets do not change the revision, emit no events, and are not
// archived.
package metric
