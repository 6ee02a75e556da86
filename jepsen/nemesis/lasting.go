// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/faultfs"
	"github.com/hawserdb/hawser/jepsen/faultnet"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// Lasting is a fault that persists until it is healed. It leaves a healthy, fully connected
// majority of nodes, called the core, so the cluster must keep serving.
type Lasting struct {
	Name string
	// Network and Disks have the same meaning as in Fault.
	Network, Disks bool
	// Within is the max time until clients make progress, or 0 for the default.
	Within time.Duration
	// leaderOutside is true if the leader is among the nodes that the fault affects. Otherwise the
	// leader is the first node of the healthy majority.
	leaderOutside bool
	// begin injects the fault. core lists the majority of nodes that stays healthy, and outside
	// lists the nodes that the fault affects.
	begin func(r *testcluster.Cluster, core, outside []int) (ActiveFault, error)
}

// Begin injects the fault. Call Heal on the result to end it.
func (l Lasting) Begin(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
	leader := r.Leader(ctx)
	if leader < 0 || leader >= r.Size() {
		return ActiveFault{}, errors.New("there is no leader")
	}
	core, outside := l.split(rng.Perm(r.Size()), leader)
	return l.begin(r, core, outside)
}

// split divides the shuffled nodes into two groups: core, which is the smallest possible majority,
// and outside, which holds the remaining nodes.
func (l Lasting) split(nodes []int, leader int) (core, outside []int) {
	others := slices.DeleteFunc(nodes, func(i int) bool { return i == leader })
	half := len(others) / 2
	if l.leaderOutside {
		return others[:half+1], append([]int{leader}, others[half+1:]...)
	}
	return append([]int{leader}, others[:half]...), others[half:]
}

// AllLasting returns every fault that persists until it is healed and leaves a healthy majority;
// see [Lasting].
func AllLasting() (all []Lasting) {
	for _, leader := range []bool{false, true} {
		all = append(
			all, paused(leader), dead(leader),
			linkFault("cut", leader, cut, everyWay(true, true, false)), linkFault("unplugged", leader, cut, everyWay(true, true, true)),
			linkFault("mute", leader, cut, everyWay(true, false, false)), linkFault("deaf", leader, cut, everyWay(false, true, false)),
			linkFault("bridge", leader, cut, toAllButFirst(true, true)),
			linkFault("half-bridge-out", leader, cut, toAllButFirst(true, false)), linkFault("half-bridge-in", leader, cut, toAllButFirst(false, true)),
			linkFault("poor-links", leader, faultnet.Quality{Loss: 0.4}, everyWay(true, true, true)),
			linkFault("slow-links", leader, faultnet.Quality{Delay: time.Second}, everyWay(true, true, true)),
			flapping(leader),
			diskFault("slow-disk", leader, slowSyncs),
			hung(leader),
			diskFault("full-disk", leader, noSpace),
		)
	}
	return append(all, linkFault("no-clients", true, cut, clientsOnly))
}

// title returns name with the suffix "-leader" if the fault affects the leader, and "-follower"
// otherwise.
func title(name string, leaderOutside bool) string {
	if leaderOutside {
		return name + "-leader"
	}
	return name + "-follower"
}

func paused(leaderOutside bool) Lasting {
	return Lasting{Name: title("paused", leaderOutside), leaderOutside: leaderOutside, begin: func(r *testcluster.Cluster, _, outside []int) (ActiveFault, error) {
		return pauseAll(r, outside)
	}}
}

func dead(leaderOutside bool) Lasting {
	return Lasting{Name: title("dead", leaderOutside), leaderOutside: leaderOutside, begin: func(r *testcluster.Cluster, _, outside []int) (ActiveFault, error) {
		return ActiveFault{What: names(outside) + " is dead", Heal: restart(r, outside...)}, killAll(r, outside)
	}}
}

// linkSelector selects the network links that a fault degrades. core lists the majority of nodes
// that stays healthy, and outside lists the other nodes.
type linkSelector func(r *testcluster.Cluster, core, outside []int) [][2]int

func linkFault(name string, leaderOutside bool, how faultnet.Quality, which linkSelector) Lasting {
	name = title(name, leaderOutside)
	return Lasting{Name: name, Network: true, leaderOutside: leaderOutside, begin: func(r *testcluster.Cluster, core, outside []int) (ActiveFault, error) {
		return degradeLinks(r, fmt.Sprintf("%s: %s, the core is %s", name, names(outside), names(core)), which(r, core, outside), how), nil
	}}
}

// everyWay selects links between the core (the healthy majority) and the nodes outside it. out
// selects the links from the outside nodes to the core, and in selects the reverse links. If
// clients is true, the links between the outside nodes and the clients are included.
func everyWay(out, in, clients bool) linkSelector {
	return func(r *testcluster.Cluster, core, outside []int) [][2]int {
		if clients {
			core = append(slices.Clone(core), r.Hosts())
		}
		return across(outside, core, out, in)
	}
}

// toAllButFirst selects the links between the minority nodes (outside) and every node of the
// majority (core) except the first. That first node can therefore still reach every node.
func toAllButFirst(out, in bool) linkSelector {
	return func(_ *testcluster.Cluster, core, outside []int) [][2]int { return across(outside, core[1:], out, in) }
}

func clientsOnly(r *testcluster.Cluster, _, outside []int) [][2]int {
	return across(outside, []int{r.Hosts()}, true, true)
}

func across(here, there []int, out, in bool) (links [][2]int) {
	for _, i := range here {
		for _, j := range there {
			if out {
				links = append(links, [2]int{i, j})
			}
			if in {
				links = append(links, [2]int{j, i})
			}
		}
	}
	return links
}

// flapping cuts and restores links three times every two seconds.
func flapping(leaderOutside bool) Lasting {
	name := title("flapping", leaderOutside)
	return Lasting{Name: name, Network: true, leaderOutside: leaderOutside, begin: func(r *testcluster.Cluster, core, outside []int) (ActiveFault, error) {
		what := fmt.Sprintf("%s: %s, the core is %s", name, names(outside), names(core))
		links := across(outside, core, true, true)
		proof := packetsAffected(r, links)
		heal := inBackground(context.Background(), func(ctx context.Context) error {
			for going := true; going; going = async.Sleep(ctx, time.Second/3) {
				restore := r.Network.Degrade(links, cut)
				async.Sleep(ctx, time.Second/3)
				restore()
			}
			return nil
		})
		return ActiveFault{What: what, Heal: heal, Proof: proof}, nil
	}}
}

// hung returns a fault in which disks hang. A node exits after its disk has hung for ten seconds;
// see docs/operations.md.
func hung(leaderOutside bool) Lasting {
	l := diskFault("hung-disk", leaderOutside, hungSyncs)
	if leaderOutside {
		l.Within = 15 * time.Second
	}
	return l
}

func diskFault(name string, leaderOutside bool, set diskSwitch) Lasting {
	return Lasting{Name: title(name, leaderOutside), Disks: true, leaderOutside: leaderOutside, begin: func(r *testcluster.Cluster, _, outside []int) (ActiveFault, error) {
		wrongs := func(c faultfs.Counts) uint64 { return c.SlowSyncs + c.HungSyncs + c.Refused }
		heal, used := degradeDisks(r, outside, set, wrongs)
		proof := evidence(func() bool { return used() == len(outside) }, "a disk was not used")
		return ActiveFault{What: fmt.Sprintf("%s of %s", name, names(outside)), Heal: heal, Proof: proof}, nil
	}}
}
