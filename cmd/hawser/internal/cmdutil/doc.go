// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package cmdutil contains the code that all hawser commands share: the global flags,
// connections to the cluster, output as tables and JSON, and errors with their exit codes. A
// command reaches its standard streams and environment variables through [Env], so that tests
// can run it in their own process.
package cmdutil
