// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sockowner

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

var finders = map[string]Finder{"netlink": {findByNetlink}, "proc": {findInProc}}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func listen(t testing.TB, address string) *net.TCPListener {
	t.Helper()
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)))
	if err != nil && strings.HasPrefix(address, "[") {
		t.Skipf("this machine has no IPv6: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// connect returns both ends of a new connection from the address from, which may be nil.
func connect(t testing.TB, l *net.TCPListener, from net.Addr) (dialed, accepted *net.TCPConn) {
	t.Helper()
	dialed = must((&net.Dialer{LocalAddr: from}).DialContext(t.Context(), "tcp", l.Addr().String())).(*net.TCPConn)
	accepted = must(l.AcceptTCP())
	t.Cleanup(func() { _, _ = dialed.Close(), accepted.Close() })
	return dialed, accepted
}

// Claim: both methods find the user of an open or half-closed socket. A closed socket has no user,
// although the kernel lists it under root.
func TestPeer_OpenAndClosed(t *testing.T) {
	for name, f := range finders {
		for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
			t.Run(name+" "+address, func(t *testing.T) {
				dialed, accepted := connect(t, listen(t, address), nil)
				if uid, err := f.Peer(accepted); err != nil || uid != os.Geteuid() {
					t.Errorf("open: got user %d and error %v, want user %d", uid, err, os.Geteuid())
				}
				_ = dialed.CloseWrite()
				if uid, err := f.Peer(accepted); err != nil || uid != os.Geteuid() {
					t.Errorf("half-closed: got user %d and error %v, want user %d", uid, err, os.Geteuid())
				}
				_ = dialed.Close()
				if uid, err := f.Peer(accepted); !errors.Is(err, ErrNoOwner) {
					t.Errorf("closed: got user %d and error %v, want ErrNoOwner", uid, err)
				}
			})
		}
	}
}

// Claim: both methods find an IPv6 socket that has connected to an IPv4 address, as Java's sockets do.
func TestPeer_MappedAddress(t *testing.T) {
	listen(t, "[::1]:0")
	l := listen(t, "127.0.0.1:0")
	fd := must(unix.Socket(unix.AF_INET6, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
	defer func() { _ = unix.Close(fd) }()
	at := addrPort(l.Addr())
	if err := unix.Connect(fd, &unix.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())}); err != nil && !errors.Is(err, unix.EINTR) {
		t.Fatal(err)
	}
	accepted := must(l.AcceptTCP())
	defer func() { _ = accepted.Close() }()
	for name, f := range finders {
		if uid, err := f.Peer(accepted); err != nil || uid != os.Geteuid() {
			t.Errorf("%s: got user %d and error %v, want user %d", name, uid, err, os.Geteuid())
		}
	}
}

// Claim: a connection that was reset does not get the user of a later connection with its addresses.
func TestPeer_ReusedAddresses(t *testing.T) {
	l := listen(t, "127.0.0.1:0")
	dialed, reset := connect(t, l, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 77)}) // no other test takes a port of this address
	_ = dialed.SetLinger(0)
	_ = dialed.Close()
	_, _ = reset.Read(make([]byte, 1)) // wait for the reset
	connect(t, l, dialed.LocalAddr())
	for name, f := range finders {
		if uid, err := f.Peer(reset); !errors.Is(err, ErrNoOwner) {
			t.Errorf("%s: got user %d and error %v, want ErrNoOwner", name, uid, err)
		}
	}
}

// Claim: a listener on the port of a missing socket is not taken for that socket.
func TestFind_IgnoresListeners(t *testing.T) {
	at := addrPort(listen(t, "127.0.0.1:0").Addr())
	for name, f := range finders {
		if s, err := f.find(at, netip.MustParseAddrPort("127.0.0.1:9")); err != nil || s != (socket{}) {
			t.Errorf("%s: got %+v and error %v, want no socket", name, s, err)
		}
	}
}

// Claim: a method that fails, lists nothing or lists a wrong user is never selected.
func TestFirstWorking(t *testing.T) {
	returning := func(s socket, err error) Finder {
		return Finder{func(_, _ netip.AddrPort) (socket, error) { return s, err }}
	}
	broken := []Finder{returning(socket{}, unix.EPROTONOSUPPORT), returning(socket{}, nil), returning(socket{uid: uint32(os.Geteuid() + 1), inode: 1}, nil)}
	if _, err := firstWorking(t.Context(), broken...); err == nil || !strings.Contains(err.Error(), "protocol not supported") {
		t.Errorf("got error %v, want one that names the causes", err)
	}
	f := must(firstWorking(t.Context(), append(broken, finders["proc"])...))
	_, accepted := connect(t, listen(t, "127.0.0.1:0"), nil)
	if uid, err := f.Peer(accepted); err != nil || uid != os.Geteuid() {
		t.Errorf("got user %d and error %v, want user %d", uid, err, os.Geteuid())
	}
}

func TestIsAmbiguous(t *testing.T) {
	const all, some = "         0          0 4294967295\n", "0 1000 1\n"
	for _, test := range []struct {
		uid              int
		overflow, uidMap string
		want             bool
	}{
		{65534, "65534\n", all, false},
		{65534, "65534\n", some, true},
		{65534, "", "", true},
		{0, "65534\n", some, false},
		{99, "99\n", some, true},
	} {
		if got := isAmbiguous(test.uid, test.overflow, test.uidMap); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func BenchmarkPeer(b *testing.B) {
	for _, open := range []int{1, 2000} {
		l := listen(b, "127.0.0.1:0")
		var accepted *net.TCPConn
		for range open {
			_, accepted = connect(b, l, nil)
		}
		for name, f := range finders {
			b.Run(fmt.Sprintf("%s/connections=%d", name, open), func(b *testing.B) {
				for b.Loop() {
					must(f.Peer(accepted))
				}
			})
		}
	}
}
