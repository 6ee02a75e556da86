// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import "syscall"

// errRefused is WSAECONNREFUSED, the system's "connection refused" error.
const errRefused = syscall.Errno(10061)
