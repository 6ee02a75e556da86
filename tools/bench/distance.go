// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/loadgen"
)

const (
	// largeStateSize is just below etcd's default limit.
	largeStateSize = 1_400_000
	// wanMTU is the packet size between regions. TCP's slow start counts packets.
	wanMTU = 1500
)

// distanceWorkloads run only if -works names them.
var distanceWorkloads = []workload{
	{name: "restore-1", title: "restore 1 KiB, 1 client", clients: 1, job: restores},
	{name: "step-1", title: "save 1 KiB as the owner, as a step does", clients: 1, job: ownerSaves},
	{name: "save-large", title: "save 1.4 MB, 1 client", clients: 1, job: largeSaves},
}

func largeSaves(st store, _ int) job {
	state, source := make([]byte, largeStateSize), rand.NewChaCha8([32]byte{})
	save := func(ctx context.Context, n int) error {
		_, _ = source.Read(state) // documented never to fail
		return st.save(ctx, n, "large", state)
	}
	return job{
		prepare: save,
		call:    func(ctx context.Context, n, _ int) error { return save(ctx, n) },
		calls:   7,
		check:   func(ctx context.Context, n int) error { return checkState(ctx, st, n, "large", state) },
	}
}

func ownerSaves(st store, clients int) job {
	s, ok := st.(*hawserStore)
	if !ok {
		return job{}
	}
	var claim *client.Claim
	save := func(ctx context.Context, _ int, state []byte) error {
		_, err := claim.Save(ctx, state)
		return err
	}
	j := randomSaves(clients, save, func(ctx context.Context, n int, state []byte) error { return checkState(ctx, st, n, "owned", state) })
	j.prepare = func(ctx context.Context, n int) (err error) {
		claim, err = s.agent(n, "owned").Claim(ctx)
		return err
	}
	return j
}

// link describes the network of a run with delays.
type link struct {
	delay time.Duration // of one packet
	mtu   int
	// near holds the ports whose packets are not delayed, as uint16 keys.
	near sync.Map
}

// setClientPorts exempts the client ports of the next cluster from the delay, so that the clients are
// near every node. A nil link ignores the call.
func (l *link) setClientPorts(endpoints []string) {
	if l == nil {
		return
	}
	l.near.Clear()
	for _, endpoint := range endpoints {
		l.near.Store(netip.MustParseAddrPort(strings.TrimPrefix(endpoint, "http://")).Port(), true)
	}
}

// isNear reports whether an IPv4 packet belongs to a client port.
func (l *link) isNear(data []byte) bool {
	const headerSize = 20
	if len(data) < headerSize+4 {
		return false
	}
	_, isFrom := l.near.Load(binary.BigEndian.Uint16(data[headerSize:]))
	_, isTo := l.near.Load(binary.BigEndian.Uint16(data[headerSize+2:]))
	return isFrom || isTo
}

// runDistant is like run, with o.roundTrip between the nodes.
func (o options) runDistant(ctx context.Context) error {
	o.link = &link{delay: o.roundTrip / 2, mtu: wanMTU}
	stop, err := delayPackets(ctx, o.link)
	if err != nil {
		return err
	}
	defer stop()
	o.fsyncs = false
	return o.run(ctx)
}

// roundTrips returns one line per workload and system, with the median latency in round trips.
func (r *report) roundTrips(roundTrip time.Duration) string {
	var b strings.Builder
	for _, w := range allWorkloads {
		for _, s := range allSystems {
			if x, found := r.median(s.name, w.name); found && x.P50 > 0 && roundTrip > 0 {
				fmt.Fprintf(&b, "%s: %s takes %.2f round trips\n", w.title, s.title, x.P50/loadgen.Millis(roundTrip))
			}
		}
	}
	return b.String()
}
