// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package listener

import "syscall"

func closeSocket(socket int) { _ = syscall.Close(socket) }

// reuseAddr sets SO_REUSEADDR, as Go's listeners do, so that connections in TIME_WAIT do not block
// the bind.
func reuseAddr(socket int) error {
	return syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
}
