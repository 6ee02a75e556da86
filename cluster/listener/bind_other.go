// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !windows

package listener

import "syscall"

func closeSocket(socket int) { _ = syscall.Close(socket) }

// reuseAddr lets a socket have an address whose last connections are being forgotten, as
// the listeners of Go do.
func reuseAddr(socket int) error {
	return syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
}
