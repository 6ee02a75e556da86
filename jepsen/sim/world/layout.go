// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Layout describes where the nodes run. The zero value is one site without zones and host names.
type Layout struct {
	// RoundTrip, if positive, puts the nodes into three zones, and gives them host names. It is the round
	// trip between the two most distant zones. The seed draws the other distances.
	RoundTrip time.Duration
	// Standbys is the number of nodes in addition to the voters.
	Standbys int
}

// These constants are the limits of a [Layout].
const (
	MaxRoundTrip = 200 * time.Millisecond
	MaxStandbys  = 3
)

const (
	zones = 3
	// stabilise replaces the nodes' 30 s in a cluster with standbys, so that faults cause swaps of voters.
	stabilise = 3 * time.Second
)

// A resolver waits 5 s for each name server that is down.
var (
	slowNames = simnet.NameFault{Delay: 5 * time.Second}
	deadNames = simnet.NameFault{Delay: 10 * time.Second, Dead: true}
)

// drawLayout returns one site for half of the seeds, and otherwise three zones or three regions.
func drawLayout(seed uint64) Layout {
	rng := rand.New(rand.NewPCG(seed, 3))
	if rng.IntN(2) == 0 {
		return Layout{}
	}
	return Layout{
		RoundTrip: pick(rng, 2*time.Millisecond, between(rng, 0, MaxRoundTrip), MaxRoundTrip),
		Standbys:  pick(rng, 0, 0, 1, 1+rng.IntN(MaxStandbys)),
	}
}

func (l Layout) hasZones() bool { return l.RoundTrip > 0 }

// size returns the number of nodes.
func (p Plan) size() int { return p.Voters + p.Standbys }

func hostOf(i int) string { return nodeName(i) + ".hawser.test" }

// assign gives the i-th node its zone, its host name and its role.
func (w *world) assign(n *node, i int) {
	n.zone = i % zones
	if i >= w.Voters {
		n.cfg.BootstrapExpect, n.cfg.Voters = 0, w.Voters
	}
	if w.Standbys > 0 {
		n.cfg.Tuning.Stabilise = stabilise
	}
	if !w.hasZones() {
		return
	}
	if retention := &n.cfg.Tuning.Retention; retention.KeepBehindBytes > 0 {
		// A short log must still outlast the fetch of a snapshot, which takes dozens of round trips.
		retention.KeepBehindBytes += w.RoundTrip.Milliseconds() << 14
	}
	n.cfg.Zone = fmt.Sprint("zone-", n.zone+1)
	n.cfg.AdvertiseHost = hostOf(i)
	w.net.SetName(hostOf(i), n.ip)
	for other := range n.cfg.Join {
		n.cfg.Join[other] = hostOf(other) + ":7421"
	}
}

// separateZones adds the latencies between the zones. Clients are near every node.
func (w *world) separateZones(rng *rand.Rand) {
	for zone := range zones {
		roundTrip := w.RoundTrip
		if zone > 0 {
			roundTrip = pick(rng, w.RoundTrip, between(rng, 0, w.RoundTrip))
		}
		here, there := w.nodesIn(zone), w.nodesIn((zone+1)%zones)
		w.log.Info("distance", "from", here, "to", there, "round_trip", roundTrip)
		crosses := func(from, to netip.Addr) bool { return hasAddress(here, from) && hasAddress(there, to) }
		w.net.Inject(simnet.Fault{Latency: roundTrip / 2, Matches: func(a, b netip.Addr) bool { return crosses(a, b) || crosses(b, a) }})
	}
}

func (w *world) nodesIn(zone int) []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.zone != zone })
}

func oneZone(h *injection) []*node { return h.nodesIn(h.rng.IntN(zones)) }

// lastZone returns the nodes of the zone that is the last to get a standby.
func lastZone(h *injection) []*node { return h.nodesIn(zones - 1) }

// cutZone partitions a zone from the other zones.
func (h *injection) cutZone(ctx context.Context) {
	defer h.cutBoth(func(a, b netip.Addr) bool {
		return hasAddress(h.victims, a) && h.isNode(b) && !hasAddress(h.victims, b)
	})()
	<-ctx.Done()
}

// harmNames returns a fault of the name server.
func harmNames(f simnet.NameFault) func(*injection, context.Context) {
	return func(h *injection, ctx context.Context) {
		defer h.net.InjectNames(f)()
		<-ctx.Done()
	}
}

// vanish makes the connections of the target nodes vanish silently.
func (h *injection) vanish(context.Context) {
	h.net.Forget(func(a, b netip.Addr) bool { return hasAddress(h.victims, a) && b != clientIP(workload.Harness) })
}

// disturbSwap keeps a zone down until a standby has replaced a voter. When the cluster next has a voter
// too many, a second fault begins. disturbSwap lasts longer than ctx, because a swap takes that long.
func (h *injection) disturbSwap(ctx context.Context) {
	if h.Standbys == 0 {
		return
	}
	during := func(d time.Duration, do func(*injection, context.Context)) {
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), d)
		defer cancel()
		do(h, limited)
	}
	during(3*stabilise, (*injection).power)
	during(4*stabilise, func(h *injection, ctx context.Context) {
		for len(h.voters(ctx)) <= h.Voters {
			if !async.Sleep(ctx, 200*time.Millisecond) {
				return
			}
		}
		h.count("faults during a swap of voters")
	})
	h.victims = oneZone(h)
	defer h.net.InjectNames(pick(h.rng, simnet.NameFault{}, slowNames, deadNames))()
	during(between(h.rng, 0, 2*stabilise), pick(h.rng, (*injection).power, (*injection).cutZone, (*injection).vanish))
}
