// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package faultnet

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// within runs f on a thread in the namespace of a host.
func within[T any](t *testing.T, l *LAN, host int, f func() (T, error)) (result T) {
	t.Helper()
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		done <- func() error {
			ns, err := os.Open("/var/run/netns/" + l.hosts[host].namespace)
			if err != nil {
				return err
			}
			defer ns.Close()
			if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
				return err
			}
			result, err = f()
			return err
		}()
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return result
}

// echo answers UDP packets at a host until the test ends.
func echo(t *testing.T, l *LAN, host int) (address string) {
	t.Helper()
	address = l.Address(host) + ":9000"
	c := within(t, l, host, func() (net.PacketConn, error) { return net.ListenPacket("udp", address) })
	t.Cleanup(func() { _ = c.Close() })
	go func() {
		b := make([]byte, 1<<16)
		for {
			n, from, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = c.WriteTo(b[:n], from)
		}
	}()
	return address
}

// ask sends a packet, and returns the round-trip time and whether a reply arrived before the
// timeout.
func ask(t *testing.T, address, text string, within time.Duration) (time.Duration, bool) {
	t.Helper()
	c, err := net.Dial("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	begin := time.Now()
	_ = c.SetDeadline(begin.Add(within))
	if _, err := fmt.Fprint(c, text); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1<<16)
	n, err := c.Read(b)
	return time.Since(begin), err == nil && string(b[:n]) == text
}

// Claim: degrading a link affects only that link, in one direction.
func TestLAN_DegradesOneWay(t *testing.T) {
	l, err := New(2, 1)
	if err != nil {
		t.Skipf("SKIPPED: no network can be made here: %v", err)
	}
	defer func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	}()
	first, second := echo(t, l, 0), echo(t, l, 1)
	const self = 2
	fine := func(address string) {
		t.Helper()
		if took, ok := ask(t, address, "hello", replyTimeout); !ok {
			t.Errorf("%s does not answer in %s", address, took)
		}
	}
	fine(first)
	fine(second)

	answers := [][2]int{{0, self}}
	restore := l.Degrade(answers, Quality{Delay: 50 * time.Millisecond})
	if took, ok := ask(t, first, "hello", replyTimeout); !ok || took < 50*time.Millisecond || l.Delayed() == 0 {
		t.Errorf("delayed by 50 ms, answered: %t, after %s", ok, took)
	}
	fine(second)

	restore()
	restore = l.Degrade(answers, Quality{Rate: 20_000}) // 50 ms for a thousand bytes
	if took, ok := ask(t, first, strings.Repeat("x", 1000), replyTimeout); !ok || took < 50*time.Millisecond {
		t.Errorf("with 20 kB/s a thousand bytes were answered: %t, after %s", ok, took)
	}
	fine(second)

	mendCut := l.Degrade(answers, Quality{Cut: true})
	restore()
	if _, ok := ask(t, first, "hello", 500*time.Millisecond); ok || l.Lost() == 0 {
		t.Errorf("cut, and it answered; %d packets were lost", l.Lost())
	}
	fine(second)

	mendCut()
	restore = l.Degrade(answers, Quality{Loss: 0.5})
	answered := 0
	for i := range 20 {
		if _, ok := ask(t, first, fmt.Sprint(i), 500*time.Millisecond); ok {
			answered++
		}
	}
	if answered == 0 || answered == 20 {
		t.Errorf("half is lost, and %d of 20 were answered", answered)
	}
	restore()
	fine(first)
}

// replyTimeout is the timeout for an expected reply, generous enough for a busy machine.
const replyTimeout = 20 * time.Second
