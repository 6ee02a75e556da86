// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package freeport

import (
	"net"
	"slices"
	"testing"
)

// Different processes get different ports, and each holds its block exclusively.
func TestTake_BlocksAreOnesOwn(t *testing.T) {
	// The test reserves only a few blocks of ports, because the tests of other packages run
	// concurrently and need blocks too.
	seen := map[int]bool{}
	for range 4 {
		b := &block{}
		ports, err := b.take(400)
		if err != nil {
			t.Fatal(err)
		}
		defer b.lock.Close()
		for _, p := range ports {
			if seen[p] {
				t.Fatalf("port %d is given to two", p)
			}
			seen[p] = true
		}
		if l, err := net.Listen("tcp", b.lock.Addr().String()); err == nil {
			t.Errorf("another process could take the block at %s", l.Addr())
			_ = l.Close()
		}
	}
}

func TestTake_PassesOverTakenPorts(t *testing.T) {
	b := &block{}
	first, err := b.take(3)
	if err != nil {
		t.Fatal(err)
	}
	defer b.lock.Close()
	tcp, err := net.Listen("tcp", address(first[0]))
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", address(first[1]))
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	b.next = 0
	again, err := b.take(1)
	if err != nil || again[0] != first[2] {
		t.Errorf("%v, %v; the first that is free is %d", again, err, first[2])
	}
	if ports, err := b.take(blockSize); err == nil {
		t.Errorf("%d ports of a block of %d", len(ports), blockSize)
	}
	b.next = 0
	if all, err := b.take(blockSize / 2); err != nil || slices.Contains(all, first[0]) { // take only half of the block, because other programs may be using some of its ports
		t.Errorf("half of the block: %d ports, %v", len(all), err)
	}
}
