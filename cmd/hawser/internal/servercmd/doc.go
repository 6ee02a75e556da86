// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package servercmd implements "hawser server". It builds a cluster.Config from flags,
// environment variables and the configuration file, and runs the node with its HTTP API,
// profiler and trace exporter.
package servercmd
