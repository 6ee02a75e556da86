// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The flag -delays adds these times to every fsync and to every packet, as in a cluster with network
// disks in three zones.
const (
	fsyncDelay = 2 * time.Millisecond
	hopDelay   = 500 * time.Microsecond
)

const (
	tunnel = "delay0"
	// detour routes every packet that a local program sends through the tunnel, and accepts it when it
	// comes back. Unlike netem, this needs no kernel module besides TUN. The route selects CUBIC,
	// which is Linux's default, so that the results do not depend on the machine's settings.
	detour = `
ip link set lo up
ip link set ` + tunnel + ` mtu "$1" txqueuelen 10000 up
cd /proc/sys/net/ipv4/conf
echo 0 | tee all/rp_filter ` + tunnel + `/rp_filter
echo 1 | tee all/route_localnet all/accept_local
ip route add default dev ` + tunnel + ` src 127.0.0.1 table 100 congctl cubic
ip rule add pref 1 iif lo lookup 100
ip rule add pref 2 lookup local
ip rule del pref 0`
	// maxDelayed is the number of packets that can be on their way. The tunnel queues or drops the rest.
	maxDelayed = 4096
	// offloadHeader is the size of the header before each packet in the tunnel.
	offloadHeader = 10
)

// delayPackets delays the IPv4 packets of this network namespace as l describes, until stop is called.
// It changes the routes permanently, so it refuses a namespace that is in use.
func delayPackets(ctx context.Context, l *link) (stop func(), err error) {
	devices, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, d := range devices {
		if d.Flags&net.FlagUp != 0 {
			return nil, fmt.Errorf("-delays needs a new network namespace, but the interface %s is up; run make bench-delays", d.Name)
		}
	}
	device, err := openTunnel()
	if err != nil {
		return nil, fmt.Errorf("create a TUN device, which needs root: %w", err)
	}
	if out, err := exec.CommandContext(ctx, "sh", "-ec", detour, "sh", strconv.Itoa(l.mtu)).CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("route packets through %s: %w\n%s", tunnel, err, out), device.Close())
	}
	packets := make(chan packet, maxDelayed)
	var tasks sync.WaitGroup
	tasks.Go(func() { readPackets(device, l, packets) })
	tasks.Go(func() { writePackets(device, packets) })
	return func() {
		_ = device.Close() // the device holds no data
		tasks.Wait()
	}, nil
}

func openTunnel() (*os.File, error) {
	request, err := unix.NewIfreq(tunnel)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	// The tunnel passes whole bursts of TCP segments, because single segments would use up a core.
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), tunnel), nil
}

type packet struct {
	data []byte
	due  time.Time
}

func readPackets(device *os.File, l *link, packets chan<- packet) {
	defer close(packets)
	buffer := make([]byte, offloadHeader+1<<16)
	for {
		n, err := device.Read(buffer)
		if err != nil {
			return
		}
		if l.isNear(buffer[offloadHeader:n]) {
			_, _ = device.Write(buffer[:n]) // the sender repeats a lost packet
			continue
		}
		packets <- packet{append([]byte(nil), buffer[:n]...), time.Now().Add(l.delay)}
	}
}

func writePackets(device *os.File, packets <-chan packet) {
	for p := range packets {
		for left := time.Until(p.due); left > 0; left = time.Until(p.due) {
			_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(left))), nil) // Go's timers round up to a millisecond
		}
		_, _ = device.Write(p.data) // the sender repeats a lost packet
	}
}
