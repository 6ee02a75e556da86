// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sockowner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// New returns a Finder that has identified this process on a test connection. It returns an error if
// the system does not report the users of sockets, or cannot distinguish them from this process's user.
func New(ctx context.Context) (Finder, error) {
	overflow, _ := os.ReadFile("/proc/sys/kernel/overflowuid") // the default applies if the file is missing
	uidMap, _ := os.ReadFile("/proc/self/uid_map")             // a kernel without user namespaces has no such file
	if isAmbiguous(os.Geteuid(), string(overflow), string(uidMap)) {
		return Finder{}, fmt.Errorf("this user namespace shows every unmapped user as user %d, which is also the user of this process", os.Geteuid())
	}
	return firstWorking(ctx, Finder{findByNetlink}, Finder{findInProc})
}

// isAmbiguous reports whether uid also stands for the users that uidMap, the content of
// /proc/self/uid_map, omits. The kernel reports those users as overflow.
func isAmbiguous(uid int, overflow, uidMap string) bool {
	const defaultOverflow = "65534"
	mapsAll := slices.Equal(strings.Fields(uidMap), []string{"0", "0", "4294967295"})
	return strconv.Itoa(uid) == cmp.Or(strings.TrimSpace(overflow), defaultOverflow) && !mapsAll
}

// firstWorking returns the first of finders that identifies this process.
func firstWorking(ctx context.Context, finders ...Finder) (Finder, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return Finder{}, err
	}
	defer func() { _ = l.Close() }()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	if err != nil {
		return Finder{}, err
	}
	defer func() { _ = conn.Close() }()
	var causes []string
	for _, f := range finders {
		// Look up the dialing end, because another process may also have connected to l.
		s, err := f.find(addrPort(conn.LocalAddr()), addrPort(conn.RemoteAddr()))
		switch {
		case err != nil:
			causes = append(causes, err.Error())
		case s.inode == 0 || int(s.uid) != os.Geteuid():
			causes = append(causes, "a socket of this process is not listed under its user")
		default:
			return f, nil
		}
	}
	return Finder{}, errors.New("this system does not report the users of sockets: " + strings.Join(causes, "; "))
}

// isConnected reports whether conn still occupies its addresses.
func isConnected(conn *net.TCPConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	var peerErr error
	err = raw.Control(func(fd uintptr) { _, peerErr = unix.Getpeername(int(fd)) })
	return err == nil && peerErr == nil
}
