// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"io"
	"net"
	"sync"
)

const (
	// readAhead is the size of the read buffer. Without it, TLS reads the header and the body of
	// each record separately, which costs two system calls for at most 16 KiB.
	readAhead = 64 << 10
	// maxBuffered is the amount of buffered output that triggers a flush.
	maxGathered = 256 << 10
)

// bufferedConn is the connection underneath TLS. It combines the TLS records of a message into one
// write, and buffers reads.
type gathered struct {
	net.Conn

	// unread is the unconsumed part of readBuf, which is nil until the remote side is
	// authenticated. Only the reader uses them.
	ahead, memory []byte

	mu sync.Mutex // guards the fields below, and orders writes
	// pending holds the unflushed records of the current message.
	held      []byte
	gathering bool
	// failed is the first write error. TLS cannot continue after it, because an unknown part of its
	// records was sent.
	failed error
}

// Read implements net.Conn.
func (g *gathered) Read(b []byte) (int, error) {
	if len(g.ahead) == 0 {
		if len(b) >= len(g.memory) {
			return g.Conn.Read(b)
		}
		n, err := g.Conn.Read(g.memory)
		if n == 0 {
			return 0, err
		}
		g.ahead = g.memory[:n] // the next read returns the error again
	}
	n := copy(b, g.ahead)
	g.ahead = g.ahead[n:]
	return n, nil
}

// Write implements net.Conn.
func (g *gathered) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held = append(g.held, b...)
	if !g.gathering || len(g.held) >= maxGathered {
		if err := g.flushLocked(); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

// writeBatch writes b to w, which writes to g, and flushes the resulting records together.
func (g *gathered) together(w io.Writer, b []byte) (int, error) {
	g.mu.Lock()
	g.gathering = true
	g.mu.Unlock()
	n, err := w.Write(b)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gathering = false
	if flushErr := g.flushLocked(); err == nil && flushErr != nil {
		return 0, flushErr
	}
	return n, err
}

func (g *gathered) flushLocked() error {
	if len(g.held) > 0 && g.failed == nil {
		_, g.failed = g.Conn.Write(g.held)
	}
	g.held = g.held[:0]
	return g.failed
}
