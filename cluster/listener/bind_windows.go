// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import "syscall"

func closeSocket(socket syscall.Handle) { _ = syscall.Closesocket(socket) }

// reuseAddr does nothing, because on Windows SO_REUSEADDR would let two sockets listen on one
// address.
func reuseAddr(syscall.Handle) error { return nil }
