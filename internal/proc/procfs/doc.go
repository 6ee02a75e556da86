// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package procfs reads process information from /proc and cgroups.
//
// It reads the processes of this machine, or container, from /proc. Elsewhere
// than on Linux there are none.
//
// It also reads a process's memory limits from Linux. On other systems the limits are
// unknown, and every value is 0.
package procfs
