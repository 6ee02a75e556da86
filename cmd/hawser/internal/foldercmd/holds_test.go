// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener accepts in-memory connections, which work in virtual time.
type pipeListener struct {
	net.Listener
	conns  chan net.Conn
	closed chan struct{}
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l pipeListener) Close() error {
	close(l.closed)
	return nil
}

// send connects, sends a line, and returns the connection and the reply.
func (l pipeListener) send(line string) (net.Conn, string) {
	ours, theirs := net.Pipe()
	l.conns <- theirs
	_, _ = io.WriteString(ours, line+"\n")
	reply := make([]byte, 100)
	n, _ := ours.Read(reply)
	return ours, string(reply[:n])
}

// Claim: the node runs while a client is connected, and for exactly the idle time after the last
// client. A connection without the key gets no reply and does not keep the node running.
func TestHolds_ExitAfterTheLastClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, l := newHolds(defaultIdle), pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
		go h.serve(t.Context(), l)
		first, reply := l.send(h.key)
		if reply != h.reply+"\n" {
			t.Fatalf("reply %q", reply)
		}
		second, _ := l.send(h.key)
		time.Sleep(time.Hour)
		_ = first.Close()
		time.Sleep(time.Hour + 7*time.Second)
		_ = second.Close()
		left := time.Now()
		time.Sleep(defaultIdle / 2)
		if _, reply := l.send(newHolds(0).key); reply != "" {
			t.Errorf("a wrong key got the reply %q", reply)
		}
		<-l.closed
		if idle := time.Since(left); idle != time.Minute {
			t.Errorf("the node exited %v after its last client", idle)
		}
		if h.add(1) {
			t.Error("a client was admitted after the idle time")
		}
	})
}
