// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import "golang.org/x/sys/unix"

// bootClock counts sleep on macOS, unlike the clock of package time.
const bootClock = unix.CLOCK_MONOTONIC
