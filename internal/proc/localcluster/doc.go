// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package localcluster runs Hawser nodes as child processes on loopback, for "hawser dev", "hawser
// demo" and tests that need real processes.
//
// A [Process] is one child. It holds the write end of the child's stdin, so a child started with
// --stop-with-stdin exits gracefully on [Process.Stop] and also if the parent dies. Each child has
// its own process group, so a terminal interrupt reaches only the parent, which then controls the
// shutdown order.
//
// A [Cluster] is a set of processes with addresses, data directories and log files laid out by
// [Plan]. It never restarts a node automatically.
//
// Each Process has one goroutine, which waits for the child to exit.
package localcluster
