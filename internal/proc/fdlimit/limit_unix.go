// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package fdlimit

import (
	"math"
	"syscall"
)

// Limit returns the limit on open files, or math.MaxInt32 if there is none. The Go runtime raises
// the soft limit to the hard limit at startup.
func Limit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(uint64(limit.Cur), math.MaxInt32)) //nolint:unconvert // limit.Cur is a signed type on some systems
}
