// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !race

package peer

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// directConn is a TCP connection that reads and writes without notifying Go's scheduler.
//
// An ordinary system call wakes the runtime's monitor thread, which then polls every 20 µs until the
// process is idle again. For a small message, that polling costs more than the message. The socket
// is non-blocking, so no call needs the monitor. The race detector does not see these calls, so
// builds with the race detector use the plain connection.
type directConn struct {
	net.Conn
	raw syscall.RawConn
}

// direct returns c with cheaper reads and writes if c is a TCP connection, and otherwise c itself.
func direct(c net.Conn) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &directConn{Conn: c, raw: raw}
		}
	}
	return c
}

// transfer reads or writes b, which must not be empty. It retries an interrupted call.
func transfer(call, fd uintptr, b []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b))) //nolint:gosec // the kernel uses b only during the call
		if errno == 0 {
			return int(n), 0 //nolint:gosec // at most len(b)
		}
		if errno != syscall.EINTR {
			return 0, errno
		}
	}
}

// Read implements net.Conn.
func (c *directConn) Read(b []byte) (n int, err error) {
	if len(b) == 0 {
		return 0, nil
	}
	var errno syscall.Errno
	err = c.raw.Read(func(fd uintptr) bool {
		n, errno = transfer(syscall.SYS_READ, fd, b)
		return errno != syscall.EAGAIN
	})
	switch {
	case err != nil:
		return 0, err
	case errno != 0:
		return 0, c.failure("read", errno)
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// Write implements net.Conn.
func (c *directConn) Write(b []byte) (n int, err error) {
	var errno syscall.Errno
	err = c.raw.Write(func(fd uintptr) bool {
		for errno = 0; n < len(b) && errno == 0; {
			var written int
			written, errno = transfer(syscall.SYS_WRITE, fd, b[n:])
			n += written
		}
		return errno != syscall.EAGAIN
	})
	if err == nil && errno != 0 {
		err = c.failure("write", errno)
	}
	return n, err
}

// failure returns the error that package net returns for a failed system call.
func (c *directConn) failure(op string, errno syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}
