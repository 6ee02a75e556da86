// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package procfs reads processes and their memory limits from /proc and cgroups. On systems other
// than Linux, it finds no processes and all memory values are 0.
package procfs
