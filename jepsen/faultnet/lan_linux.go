// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultnet

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// LAN is a network of hosts. Create one with [New], and remove it with Close. It is safe for
// concurrent use.
type LAN struct {
	name  string
	hosts []*host
	links map[[2]int]*link
	pumps sync.WaitGroup
	undo  []string
}

// host is an address and its network device.
type host struct {
	address   netip.Addr
	namespace string // the network namespace, or "" for this process's own
	device    string
	tun       *os.File
}

// New creates a network of n hosts, each in its own network namespace, plus this process as host n.
// It requires root, /dev/net/tun, and the ip and nsenter programs. The random behavior of the links
// depends only on seed.
func New(n int, seed uint64) (*LAN, error) {
	if n < 1 || n > 100 {
		return nil, fmt.Errorf("invalid network size %d: must be 1 to 100 hosts", n)
	}
	l := &LAN{name: "hj" + strconv.Itoa(os.Getpid()), links: map[[2]int]*link{}}
	if err := l.make(n, seed); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// make creates the hosts and links. It uses addresses in 198.18.0.0/15, which is reserved for
// benchmarks.
func (l *LAN) make(n int, seed uint64) error {
	subnet := fmt.Sprintf("198.19.%d.", os.Getpid()%256)
	for i := range n + 1 {
		h := &host{address: netip.MustParseAddr(subnet + strconv.Itoa(i+1)), device: l.name + "t" + strconv.Itoa(i)}
		if i < n {
			h.namespace = l.name + "n" + strconv.Itoa(i)
			if err := l.ip("netns add "+h.namespace, "netns del "+h.namespace); err != nil {
				return err
			}
		}
		var err error
		if h.tun, err = openTUN(h.namespace, h.device); err != nil {
			return fmt.Errorf("network device of host %d: %w", i, err)
		}
		l.hosts = append(l.hosts, h)
		in := ""
		if h.namespace != "" {
			in = "-n " + h.namespace + " "
		}
		for _, step := range []string{"addr add " + h.address.String() + "/24 dev " + h.device, "link set " + h.device + " up", "link set lo up"} {
			if err := l.ip(in+step, ""); err != nil {
				return err
			}
		}
	}
	for from := range l.hosts {
		for to, h := range l.hosts {
			if from != to {
				l.links[[2]int{from, to}] = newLink(h.tun, rand.New(rand.NewPCG(seed, uint64(from)<<32|uint64(to))))
			}
		}
	}
	for from := range l.hosts {
		l.pumps.Go(func() { l.pump(from) })
	}
	for _, k := range l.links {
		l.pumps.Go(k.run)
	}
	return nil
}

// openTUN creates a TUN device in a namespace.
func openTUN(namespace, name string) (*os.File, error) {
	type opened struct {
		file *os.File
		err  error
	}
	done := make(chan opened, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		file, err := tunHere(namespace, name)
		done <- opened{file, err}
	}()
	o := <-done
	return o.file, o.err
}

func tunHere(namespace, name string) (*os.File, error) {
	if namespace != "" {
		ns, err := os.Open("/var/run/netns/" + namespace)
		if err != nil {
			return nil, err
		}
		defer func() { _ = ns.Close() }()
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return nil, fmt.Errorf("enter %s: %w", namespace, err)
		}
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// ip runs the ip program with the arguments in step. Close later runs it with the arguments in
// undo.
func (l *LAN) ip(step, undo string) error {
	if out, err := exec.Command("ip", strings.Fields(step)...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", step, err, strings.TrimSpace(string(out)))
	}
	if undo != "" {
		l.undo = append(l.undo, undo)
	}
	return nil
}

// pump forwards the packets that a host sends, until its device is closed.
func (l *LAN) pump(from int) {
	buffer := make([]byte, 1<<16)
	for {
		n, err := l.hosts[from].tun.Read(buffer)
		if err != nil {
			return
		}
		if to, ok := l.receiver(buffer[:n]); ok && to != from {
			l.links[[2]int{from, to}].send(buffer[:n])
		}
	}
}

// receiver returns the destination host of an IPv4 packet.
func (l *LAN) receiver(packet []byte) (to int, ok bool) {
	if len(packet) < 20 || packet[0]>>4 != 4 {
		return 0, false
	}
	address := netip.AddrFrom4([4]byte(packet[16:20]))
	i := slices.IndexFunc(l.hosts, func(h *host) bool { return h.address == address })
	return i, i >= 0
}

// Address returns the address of a host.
func (l *LAN) Address(host int) string { return l.hosts[host].address.String() }

// Within returns a command prefix that runs a program on host, under the same process ID. It enters
// only the network namespace. "ip netns exec" would also create a mount namespace, which keeps
// unmounted file systems alive.
func (l *LAN) Within(host int) []string {
	return []string{"nsenter", "--net=/var/run/netns/" + l.hosts[host].namespace}
}

// Degrade degrades links until the caller calls restore, which it must do only once. Each link is a pair
// of sender and receiver. The effects of several calls on one link accumulate.
func (l *LAN) Degrade(links [][2]int, q Quality) (restore func()) { return degrade(l.links, links, q) }

// Lost returns the number of packets that the given links, or all links by default, have dropped
// because of a cut, random loss or a full queue.
func (l *LAN) Lost(links ...[2]int) uint64 { return lost(l.links, links) }

// Delayed returns the number of packets that the given links, or all links by default, have
// delayed.
func (l *LAN) Delayed(links ...[2]int) uint64 { return delayed(l.links, links) }

// Close removes the network. All processes on its hosts must have exited. Close is idempotent.
func (l *LAN) Close() error {
	var errs []error
	for _, h := range l.hosts {
		if h.tun != nil {
			errs = append(errs, h.tun.Close())
		}
	}
	for _, k := range l.links {
		k.close()
	}
	l.pumps.Wait()
	l.hosts, l.links = nil, nil
	for _, undo := range slices.Backward(l.undo) {
		errs = append(errs, l.ip(undo, ""))
	}
	l.undo = nil
	return errors.Join(errs...)
}
