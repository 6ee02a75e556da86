// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package procfs

import (
	"net"
	"os"
	"testing"
)

// Claim: Listens returns true only while the process has a listening TCP socket.
func TestListens(t *testing.T) {
	if Listens(os.Getpid()) {
		t.Error("it listens without a socket")
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	for range 100 { // retry, because the kernel's socket table may omit a line while other sockets open and close
		if Listens(os.Getpid()) {
			return
		}
	}
	t.Error("its socket is not found")
}
