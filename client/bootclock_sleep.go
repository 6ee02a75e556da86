// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux || darwin

package client

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/hawserdb/hawser/internal/async"
)

// bootNow reads a monotonic clock that keeps running while the machine is suspended.
func bootNow() time.Duration {
	var t unix.Timespec
	if async.VirtualTime || unix.ClockGettime(bootClock, &t) != nil {
		return monotonicNow()
	}
	return time.Duration(t.Nano())
}
