// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sockowner

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// socketID is struct inet_diag_sockid of sock_diag(7). Its ports and addresses are big-endian.
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                uint64
}

// diagRequest is a netlink header followed by struct inet_diag_req_v2.
type diagRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [2]byte
	States           uint32
	ID               socketID
}

// diagReply is struct inet_diag_msg.
type diagReply struct {
	_          [4]byte
	ID         socketID
	_          [3]uint32
	UID, Inode uint32
}

// loopbackIndex is the index of the loopback interface in every network namespace. A request with it
// also finds a socket that is bound to that interface.
const loopbackIndex = 1

// findByNetlink implements the field find of [Finder] with one lookup in the kernel's hash table.
func findByNetlink(local, remote netip.AddrPort) (socket, error) {
	request := diagRequest{
		Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: math.MaxUint32,
		ID: socketID{Interface: loopbackIndex, Cookie: math.MaxUint64}, // that cookie matches every socket
	}
	if local.Addr().Is4() {
		request.Family = unix.AF_INET
	}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST} //nolint:gosec // the size is 72
	binary.BigEndian.PutUint16(request.ID.LocalPort[:], local.Port())
	binary.BigEndian.PutUint16(request.ID.RemotePort[:], remote.Port())
	copy(request.ID.Local[:], local.Addr().AsSlice())
	copy(request.ID.Remote[:], remote.Addr().AsSlice())

	reply, err := exchange(request)
	switch {
	case errors.Is(err, unix.ENOENT):
		return socket{}, nil
	case err != nil:
		return socket{}, fmt.Errorf("sock_diag: %w", err)
	case reply.ID.RemotePort != request.ID.RemotePort: // without a connection, the kernel returns a listener on the local port
		return socket{}, nil
	}
	return socket{uid: reply.UID, inode: uint64(reply.Inode)}, nil
}

// exchange sends request to the kernel. It never blocks, because the kernel replies during the send.
func exchange(request diagRequest) (reply diagReply, err error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return reply, err
	}
	defer func() { _ = unix.Close(fd) }()
	buffer, err := binary.Append(make([]byte, 0, 1<<10), binary.NativeEndian, request)
	if err != nil {
		return reply, err
	}
	if err := unix.Sendto(fd, buffer, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return reply, err
	}
	buffer = buffer[:cap(buffer)]
	n, err := unix.Read(fd, buffer)
	if err != nil {
		return reply, err
	}
	messages, err := syscall.ParseNetlinkMessage(buffer[:n])
	if err != nil || len(messages) == 0 {
		return reply, unix.EBADMSG
	}
	m := messages[0]
	if m.Header.Type == unix.NLMSG_ERROR && len(m.Data) >= 4 {
		return reply, unix.Errno(-binary.NativeEndian.Uint32(m.Data))
	}
	_, err = binary.Decode(m.Data, binary.NativeEndian, &reply)
	return reply, err
}
