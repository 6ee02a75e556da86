// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sockowner

import (
	"errors"
	"net"
	"net/netip"
)

// ErrNoOwner reports that no process in this network namespace holds the other end of a connection.
var ErrNoOwner = errors.New("no process on this machine holds the other end of the connection")

// socket is the kernel's description of one end of a connection.
type socket struct {
	uid uint32
	// inode is 0 once the last process has closed the socket. The kernel may then report root as its user.
	inode uint64
}

// Finder finds the users of connections. Create one with [New]. It is safe for concurrent use.
type Finder struct {
	// find returns the socket with the given addresses, or the zero socket if there is none.
	find func(local, remote netip.AddrPort) (socket, error)
}

// Peer returns the ID of the user who has created the other end of conn. It returns [ErrNoOwner] if that
// end is closed, or belongs to another machine or network namespace.
func (f Finder) Peer(conn *net.TCPConn) (uid int, err error) {
	s, err := f.find(addrPort(conn.RemoteAddr()), addrPort(conn.LocalAddr()))
	if err != nil {
		return 0, err
	}
	// After a reset, a new connection may reuse the addresses while conn still has data to read.
	if s.inode == 0 || !isConnected(conn) {
		return 0, ErrNoOwner
	}
	return int(s.uid), nil
}

// addrPort returns a TCP address, with an IPv4-mapped address as IPv4.
func addrPort(addr net.Addr) netip.AddrPort {
	tcp, _ := addr.(*net.TCPAddr) // AddrPort returns the zero value for nil
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}
