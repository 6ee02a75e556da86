// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"net"

	"google.golang.org/grpc/test/bufconn"
)

// insideBuffer is how many unread bytes a connection within the process holds in each direction.
const inProcessBufferSize = 256 << 10

// inside accepts connections to the client port that begin in this process.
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
