// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package listener opens the TCP ports of a node and protects its client and HTTP ports.
//
// [Open] binds the ports. [ConnLimiter] limits the connections of the client port, and [Admission]
// limits the calls in flight on them. [Certificate] provides TLS for the client and HTTP ports from
// files that may be replaced while the node runs. [InProcess] accepts client connections from
// within the process. Package peer protects the peer port.
//
// # Goroutines and locks
//
// A [GRPCServer] owns one goroutine per listener, and its Close method joins them.
// [Certificate.CloseInvalid] closes each connection in a short-lived goroutine. No lock of this
// package is held while another one is taken.
package listener
