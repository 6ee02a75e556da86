// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package sockowner finds the user at the other end of a local TCP connection.
//
// It asks the Linux kernel for the one socket with the connection's addresses, so the cost does not
// depend on the number of connections. Sandboxes such as gVisor lack that request, and the package
// then searches /proc/net/tcp. On other systems, [New] fails.
//
// The package starts no goroutines.
package sockowner
