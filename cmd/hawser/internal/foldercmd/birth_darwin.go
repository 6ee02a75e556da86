// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import "golang.org/x/sys/unix"

// birthTime returns the time at which a file was created, in Unix nanoseconds, or 0 if that is unknown.
func birthTime(path string) int64 {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return 0
	}
	return max(stat.Btim.Nano(), 0)
}
