// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

// ClientStreamWindow and ClientConnWindow are the flow control windows of a gRPC client, for a stream
// and for a connection. They are fixed because gRPC's dynamic sizing follows nearly every response
// with a ping, which doubles the number of messages.
const (
	ClientStreamWindow = 4 << 20
	ClientConnWindow   = 16 << 20
)
