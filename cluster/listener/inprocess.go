// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"net"

	"google.golang.org/grpc/test/bufconn"
)

// inProcessBufferSize is the number of unread bytes that an in-process connection buffers in each
// direction.
const inProcessBufferSize = 256 << 10

// InProcess is a listener for connections to the client port from within this process.
type InProcess struct{ *bufconn.Listener }

type inProcessConn struct{ net.Conn }

// NewInProcess returns an open listener.
func NewInProcess() InProcess { return InProcess{bufconn.Listen(inProcessBufferSize)} }

// Accept implements net.Listener.
func (l InProcess) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return inProcessConn{conn}, nil
}
