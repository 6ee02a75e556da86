// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package monitor turns a node's state into conditions, metrics and charts for operators.
//
// # Conditions
//
// A condition is a problem that does not stop the node. The node fills a [Snapshot], and [Evaluate]
// applies one rule per condition to it and updates a condition.Board. The table of conditions is in
// conditions.go, and the rules are in rules.go. [Upgrade], a part of the snapshot, also decides when
// the cluster may raise its feature level.
//
// # Limits
//
// [Limits] scans the state on the leader, and keeps the fullest subject of each fixed limit.
//
// # Busiest agents
//
// [HotAgents] tracks the agents that write the most, and exports them as metrics.
//
// # Trend
//
// A [Recorder] keeps one day of save counts, save latency and disk use for the console's charts, as
// one point per [Step]. It writes the points to one file after each step and when the node stops, so
// a crash loses at most one step. The file holds a hawser.v1.TrendResponse in protobuf encoding.
// Nothing else depends on the file: a Recorder that cannot read or write it logs a warning and continues.
//
// The package starts no goroutines. The caller runs [Recorder.Run] and [Limits.Run].
package monitor
