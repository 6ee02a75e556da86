// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux || race

package peer

import "net"

// direct returns c unchanged; see direct_linux.go.
func direct(c net.Conn) net.Conn { return c }
