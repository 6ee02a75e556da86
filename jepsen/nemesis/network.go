// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser/jepsen/faultnet"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// networkFault returns a fault that degrades the links selected by the function which. Each link is
// a pair of sender and receiver, and the clients are on host r.Hosts(). The function also returns a
// description of the fault or, if it selects no links, the reason.
func networkFault(name string, how faultnet.Quality, which func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (links [][2]int, what string)) Fault {
	return Fault{Name: name, Network: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		links, what := which(ctx, r, rng)
		if len(links) == 0 {
			return notInjected("%s", what)
		}
		return degradeLinks(r, what, links, how), nil
	}}
}

// degradeLinks degrades links until the fault is healed.
func degradeLinks(r *testcluster.Cluster, what string, links [][2]int, how faultnet.Quality) ActiveFault {
	proof := packetsAffected(r, links)
	restore := r.Network.Degrade(links, how)
	return ActiveFault{What: what, Heal: func(context.Context) error { restore(); return nil }, Proof: proof}
}

// packetsAffected returns a Proof function that checks whether any of the links has lost or delayed
// a packet since this call.
func packetsAffected(r *testcluster.Cluster, links [][2]int) func() error {
	hurt := func() uint64 { return r.Network.Lost(links...) + r.Network.Delayed(links...) }
	before := hurt()
	return evidence(func() bool { return hurt() != before }, "no packet was lost or delayed")
}

var cut = faultnet.Quality{Cut: true}

// around returns the links in both directions between host i and every other host from 0 to
// hosts-1.
func around(i, hosts int) [][2]int { return across([]int{i}, hostsExcept(i, hosts), true, true) }

// hostsExcept returns the hosts from 0 to hosts-1, except i.
func hostsExcept(i, hosts int) (others []int) {
	for other := range hosts {
		if other != i {
			others = append(others, other)
		}
	}
	return others
}

// isolate partitions a node from the other nodes in both directions, but not from the clients.
func isolate(target chooser) Fault {
	return networkFault("cut-"+target.name, cut, func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) ([][2]int, string) {
		i, err := target.node(ctx, r, rng)
		if err != nil {
			return nil, err.Error()
		}
		return around(i, r.Hosts()), fmt.Sprintf("%s cut off from the others", names([]int{i}))
	})
}

// unplug partitions a node from the other nodes and from the clients.
func unplug(target chooser) Fault {
	return networkFault("unplug-"+target.name, cut, func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) ([][2]int, string) {
		i, err := target.node(ctx, r, rng)
		if err != nil {
			return nil, err.Error()
		}
		return around(i, r.Hosts()+1), fmt.Sprintf("%s unplugged", names([]int{i}))
	})
}

// oneWay drops either all packets that a node sends to its peers, or all that it receives from
// them.
func oneWay(target chooser) Fault {
	return networkFault("one-way-"+target.name, cut, func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) ([][2]int, string) {
		i, err := target.node(ctx, r, rng)
		if err != nil {
			return nil, err.Error()
		}
		mute := rng.IntN(2) == 0
		links := across([]int{i}, hostsExcept(i, r.Hosts()), mute, !mute)
		if mute {
			return links, fmt.Sprintf("all packets from %s to the others are dropped", names([]int{i}))
		}
		return links, fmt.Sprintf("all packets from the others to %s are dropped", names([]int{i}))
	})
}

// slow delays the packets on every link.
func slow() Fault {
	return networkFault("slow-links", faultnet.Quality{Delay: 40 * time.Millisecond, Jitter: 120 * time.Millisecond}, everyLink("every packet takes 40 to 160 ms"))
}

func poor() Fault {
	return networkFault("poor-links", faultnet.Quality{Loss: 0.15}, everyLink("every seventh packet is lost"))
}

func everyLink(what string) func(context.Context, *testcluster.Cluster, *rand.Rand) ([][2]int, string) {
	return func(_ context.Context, r *testcluster.Cluster, _ *rand.Rand) (links [][2]int, _ string) {
		for i := range r.Hosts() + 1 {
			links = append(links, across([]int{i}, hostsExcept(i, r.Hosts()+1), true, false)...)
		}
		return links, what
	}
}

// move restarts nodes with their data at new addresses, as happens to containers. Their command
// lines list the current addresses of all nodes.
func move(target chooser) Fault {
	return Fault{Name: "move-" + target.name, Network: true, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		nodes := target.choose(ctx, r, rng)
		if err := killAll(r, nodes); err != nil {
			return ActiveFault{}, err
		}
		for _, i := range nodes {
			if !r.Move(i) {
				return onlyRestart(r, "each node has one address here", nodes...)
			}
		}
		return ActiveFault{What: fmt.Sprintf("%s restart at new addresses", names(nodes)), Heal: restart(r, nodes...)}, nil
	}}
}
