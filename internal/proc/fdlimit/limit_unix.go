// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package fdlimit

import (
	"math"
	"syscall"
)

// Limit returns how many files the process may have open, math.MaxInt32 if
// nothing limits them. The Go runtime has raised the soft limit to the hard one
// at the start of the process.
func Limit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(uint64(limit.Cur), math.MaxInt32)) //nolint:unconvert // it is signed on some systems
}
