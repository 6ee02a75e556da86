// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/loadgen"
)

// wanMTU is the packet size between regions. TCP's slow start counts packets.
const wanMTU = 1500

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

// roundTrips returns one line per workload and system, with the latencies in round trips.
func (r *report) roundTrips(roundTrip time.Duration) string {
	var b strings.Builder
	for _, w := range allWorkloads {
		for _, s := range allSystems {
			if x, found := r.median(s.name, w.name); found && x.P50 > 0 && roundTrip > 0 {
				trip := loadgen.Millis(roundTrip)
				fmt.Fprintf(&b, "%s: %s takes %.2f round trips (p99 %.2f)\n", w.title, s.title, x.P50/trip, x.P99/trip)
			}
		}
	}
	return b.String()
}
