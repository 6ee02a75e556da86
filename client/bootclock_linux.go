// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import "golang.org/x/sys/unix"

const bootClock = unix.CLOCK_BOOTTIME
