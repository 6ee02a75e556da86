// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sockowner

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Columns of /proc/net/tcp.
const localColumn, remoteColumn, uidColumn, inodeColumn = 1, 2, 7, 9

// procAttempts is the number of searches for one socket. A read of the table can skip a row while other
// sockets close.
const procAttempts = 3

// findInProc implements the field find of [Finder] by reading all TCP sockets of the network namespace.
func findInProc(local, remote netip.AddrPort) (s socket, err error) {
	mapped := func(at netip.AddrPort) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16(at.Addr().As16()), at.Port())
	}
	for range procAttempts {
		if s, err = findInTable("/proc/net/tcp", local, remote); err != nil || s.inode != 0 {
			return s, err
		}
		s, err = findInTable("/proc/net/tcp6", mapped(local), mapped(remote)) // an IPv6 socket can also connect to an IPv4 address
		if errors.Is(err, fs.ErrNotExist) {                                   // IPv6 is disabled
			continue
		}
		if err != nil || s.inode != 0 {
			return s, err
		}
	}
	return socket{}, nil
}

func findInTable(path string, local, remote netip.AddrPort) (socket, error) {
	table, err := os.ReadFile(path)
	if err != nil {
		return socket{}, err
	}
	localText, remoteText := procAddress(local), procAddress(remote)
	for line := range strings.Lines(string(table)) {
		row := strings.Fields(line)
		if len(row) <= inodeColumn || row[localColumn] != localText || row[remoteColumn] != remoteText {
			continue
		}
		uid, uidErr := strconv.ParseUint(row[uidColumn], 10, 32)
		inode, inodeErr := strconv.ParseUint(row[inodeColumn], 10, 64)
		if err := errors.Join(uidErr, inodeErr); err != nil {
			return socket{}, fmt.Errorf("%s: %w", path, err)
		}
		return socket{uid: uint32(uid), inode: inode}, nil
	}
	return socket{}, nil
}

// procAddress formats an address as /proc/net/tcp does: as hexadecimal 32-bit words in native byte order.
func procAddress(at netip.AddrPort) string {
	var text []byte
	for word := range slices.Chunk(at.Addr().AsSlice(), 4) {
		text = fmt.Appendf(text, "%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text, at.Port())
}
