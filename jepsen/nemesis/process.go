// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// chooser selects the target nodes of a fault. It selects none if no node qualifies.
type chooser struct {
	name   string
	choose func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) []int
}

var (
	one = chooser{"one", func(_ context.Context, r *testcluster.Cluster, rng *rand.Rand) []int {
		return []int{rng.IntN(r.Size())}
	}}
	leader = chooser{"leader", func(ctx context.Context, r *testcluster.Cluster, _ *rand.Rand) []int {
		for end := time.Now().Add(leaderTimeout); ; {
			if i := probeLeader(ctx, r); i >= 0 {
				return []int{i}
			}
			if !electable(r) || time.Now().After(end) || !async.Sleep(ctx, 20*time.Millisecond) {
				return nil
			}
		}
	}}
	// exposed selects the node whose data a fault may destroy. If another fault already endangers a
	// node's data, exposed selects that node. Otherwise it selects a random node.
	exposed = chooser{"one", func(_ context.Context, r *testcluster.Cluster, rng *rand.Rand) []int {
		if i := r.AtRisk(); i >= 0 {
			return []int{i}
		}
		return []int{rng.IntN(r.Size())}
	}}
	majority = chooser{"majority", func(_ context.Context, r *testcluster.Cluster, rng *rand.Rand) []int {
		return rng.Perm(r.Size())[:r.Size()/2+1]
	}}
	all = chooser{"all", func(_ context.Context, r *testcluster.Cluster, rng *rand.Rand) []int {
		return rng.Perm(r.Size())
	}}
)

// leaderTimeout is the time that a leader fault waits for a leader, because another fault may have
// removed the last one.
const leaderTimeout = 5 * time.Second

// probeTimeout limits a request during an injection, when another fault may keep a node from responding.
const probeTimeout = 2 * time.Second

// probeLeader returns the index of the leader, or -1 if no leader responds within probeTimeout.
func probeLeader(ctx context.Context, r *testcluster.Cluster) int {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return r.Leader(ctx)
}

// electable reports whether enough nodes run to have a leader.
func electable(r *testcluster.Cluster) bool {
	up := 0
	for i := range r.Size() {
		if r.Running(i) && !r.Stuck(i) {
			up++
		}
	}
	return up > r.Size()/2
}

// errNoLeader is returned when a fault targets the leader and no node claims to be the leader.
var errNoLeader = errors.New("there is no leader")

// node returns the first node that c selects, or errNoLeader if c selects none.
func (c chooser) node(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (int, error) {
	nodes := c.choose(ctx, r, rng)
	if len(nodes) == 0 {
		return 0, errNoLeader
	}
	return nodes[0], nil
}

// kill kills nodes with SIGKILL. Healing restarts them.
func kill(target chooser) Fault {
	return Fault{Name: "kill-" + target.name, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		nodes := slices.DeleteFunc(target.choose(ctx, r, rng), func(i int) bool { return !r.Running(i) })
		if len(nodes) == 0 {
			return notInjected("no running node to kill")
		}
		if err := killAll(r, nodes); err != nil {
			return ActiveFault{}, err
		}
		return ActiveFault{What: fmt.Sprintf("kill -9 of %s", names(nodes)), Heal: restart(r, nodes...)}, nil
	}}
}

// rolling stops and starts every node, one after the other.
func rolling() Fault {
	return Fault{Name: "rolling-restart", Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		order, stopped := rng.Perm(r.Size()), 0
		heal := func(ctx context.Context) error {
			for _, i := range order {
				if !r.Running(i) || r.Stuck(i) {
					continue // another fault is affecting the node
				}
				if err := r.Process(i).Stop(ctx); err != nil {
					return err
				}
				if err := r.Explain(i); err != nil {
					return err
				}
				stopped++
				if err := startAgain(r, []int{i}); err != nil {
					return err
				}
			}
			return nil
		}
		proof := evidence(func() bool { return stopped != 0 }, "no running node to stop")
		return ActiveFault{What: "every node is stopped and started again", Heal: heal, Proof: proof}, nil
	}}
}

// pause stops processes with SIGSTOP.
func pause(target chooser) Fault {
	return Fault{Name: "pause-" + target.name, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		nodes := slices.DeleteFunc(target.choose(ctx, r, rng), func(i int) bool { return !r.Running(i) })
		if len(nodes) == 0 {
			return notInjected("no running node to pause")
		}
		return pauseAll(r, nodes)
	}}
}

// pauseAll stops the processes of nodes. After an error, none of them stays stopped.
func pauseAll(r *testcluster.Cluster, nodes []int) (ActiveFault, error) {
	resume := func(paused []int) (err error) {
		for _, i := range paused {
			err = errors.Join(err, r.Resume(i))
		}
		return err
	}
	for k, i := range nodes {
		if err := r.Pause(i); err != nil {
			return ActiveFault{}, errors.Join(err, resume(nodes[:k]))
		}
	}
	return ActiveFault{What: "SIGSTOP of " + names(nodes), Heal: func(context.Context) error { return resume(nodes) }}, nil
}

// starve lets a node run for only a fifth of the time.
func starve(target chooser) Fault {
	const cycle, share = 50 * time.Millisecond, 10 * time.Millisecond
	return Fault{Name: "starve-" + target.name, Inject: func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		i, err := target.node(ctx, r, rng)
		if err != nil {
			return notInjected("%w", err)
		}
		cycles := 0
		heal := inBackground(ctx, func(ctx context.Context) error {
			for async.Sleep(ctx, share) {
				if !r.Running(i) { // another fault has stopped the node
					continue
				}
				err := r.Pause(i) // pauses nest, so Resume does not end another fault's pause
				if err == nil {
					time.Sleep(cycle - share)
					err = r.Resume(i)
				}
				if err != nil && !errors.Is(err, fs.ErrNotExist) && r.Running(i) { // the process may just have exited
					return err
				}
				cycles++
			}
			return nil
		})
		proof := evidence(func() bool { return cycles != 0 }, "the node was never paused")
		return ActiveFault{What: fmt.Sprintf("%s runs for a fifth of the time", names([]int{i})), Heal: heal, Proof: proof}, nil
	}}
}

func killAll(r *testcluster.Cluster, nodes []int) error {
	for _, i := range nodes {
		if err := r.Kill(i); err != nil {
			return err
		}
	}
	return nil
}

// startAgain starts those of the nodes that are not running, without waiting until they are ready.
// It fails if a node exited for an unexplained reason.
func startAgain(r *testcluster.Cluster, nodes []int) error {
	for _, i := range nodes {
		if r.Running(i) {
			continue
		}
		if err := r.Explain(i); err != nil {
			return err
		}
		if err := r.Start(i); err != nil {
			return err
		}
	}
	return nil
}

// restart returns a Heal that starts nodes again.
func restart(r *testcluster.Cluster, nodes ...int) func(context.Context) error {
	return func(context.Context) error { return startAgain(r, nodes) }
}

// onlyRestart is like [notInjected], for a fault that has already killed nodes. Healing restarts
// those nodes.
func onlyRestart(r *testcluster.Cluster, why string, nodes ...int) (ActiveFault, error) {
	active, err := notInjected("%s", why)
	active.Heal = restart(r, nodes...)
	return active, err
}

func names(nodes []int) string {
	if len(nodes) == 0 {
		return "no node"
	}
	list := make([]string, len(nodes))
	for k, i := range nodes {
		list[k] = fmt.Sprintf("n%d", i+1)
	}
	return strings.Join(list, ", ")
}
