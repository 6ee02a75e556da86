// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
)

var (
	simSeed = flag.Uint64("sim.seed", 0, "first seed of the random simulation; 0: from the clock")
	simRuns = flag.Int("sim.runs", 3000, "number of random simulations")
	simFull = flag.Bool("sim.full", false, "try every pair of points with every pair of faults (half a minute), not every fourth point")
)

// event is a fault that a simulation can inject.
type event struct {
	name string
	do   func(*sim)
}

// faults returns the faults that can be injected into the nodes at addrs. Only the nodes in
// returning may get a replaced disk back. They must be a minority, because a majority of old disks
// would revive the old cluster next to the new one.
func faults(addrs, returning []string) []event {
	var all []event
	for _, addr := range addrs {
		all = append(all,
			event{"restart " + addr, func(s *sim) { s.restart(addr) }},
			event{"wipe " + addr, func(s *sim) { s.wipe(addr) }},
			event{"cut " + addr, func(s *sim) { s.cut[addr] = !s.cut[addr] }},
		)
	}
	for _, addr := range returning {
		all = append(all, event{"swap back " + addr, func(s *sim) { s.swapBack(addr) }})
		for _, back := range []bool{false, true} {
			all = append(all,
				event{fmt.Sprintf("zombie %s back=%v", addr, back), func(s *sim) { s.zombie(addr, 2, false, back) }},
				event{fmt.Sprintf("shelved zombie %s back=%v", addr, back), func(s *sim) { s.zombie(addr, 1, true, back) }},
			)
		}
	}
	return all
}

// N nodes that can reach each other bootstrap one cluster, in which all of them vote.
func TestBootstrap_NoFaults(t *testing.T) {
	for _, n := range []int{1, 2, 3, 5, 15} {
		s := newSim(t, n)
		if !s.settle() {
			t.Fatalf("%d nodes founded nothing: %s", n, s.why())
		}
		for _, addr := range s.addrs {
			state := s.at[addr].d.state
			if !s.elected[state.ClusterID] || !state.Started || len(s.confs[state.ClusterID]) != n {
				t.Fatalf("%d nodes: %s is in state %+v", n, addr, state)
			}
		}
	}
}

// points returns the number of fault points in a fault-free bootstrap of n nodes.
func points(t *testing.T, n int) int {
	t.Helper()
	s := newSim(t, n)
	s.round()
	s.round()
	return s.point
}

// After any single fault at any point of a three-node bootstrap, either one cluster exists or the
// nodes report why they wait. The faults include the loss of the coordinator's disk. After a fault
// before BootstrapCluster, one cluster always exists.
func TestBootstrap_OneFaultAnywhere(t *testing.T) {
	formed, waiting := 0, 0
	for at := 1; at <= points(t, 3); at++ {
		for _, e := range faults(newSim(t, 3).addrs, newSim(t, 3).addrs[:1]) {
			s := newSim(t, 3)
			founded := false
			s.script[at] = func(*proc) {
				s.note("%s", e.name)
				e.do(s)
				founded = len(s.confs) > 0
			}
			s.round()
			s.round()
			if s.settle() {
				formed++
				continue
			}
			waiting++
			if !founded {
				s.fail("%s at point %d: no cluster, though none had been founded: %s", e.name, at, s.why())
			}
		}
	}
	t.Logf("%d runs formed one cluster, %d wait", formed, waiting)
	if formed == 0 || waiting == 0 {
		t.Fatal("the faults do not reach both outcomes: the test shows nothing")
	}
}

// The coordinator permanently loses its disk at each step: before any promise, after its own
// promise, after each other node's promise, after the first configuration was written, and after
// that configuration was replicated. Each case ends in exactly one cluster. If no node voted in the
// first cluster, the nodes bootstrap a new cluster. Otherwise the first cluster continues, and adds
// the empty coordinator as a new node.
func TestBootstrap_CoordinatorLosesItsDisk(t *testing.T) {
	seen := map[string]int{}
	for at := 1; at <= points(t, 3)+6; at++ {
		s := newSim(t, 3)
		a := s.addrs[0]
		step, first := "", datadir.ClusterID{}
		s.script[at] = func(*proc) {
			promises := 0
			for _, addr := range s.addrs {
				if s.at[addr].d.state.Promise != nil {
					promises++
				}
			}
			step = fmt.Sprintf("%d promises", promises)
			if len(s.confs) > 0 {
				step, first = "founded", s.at[a].identity()
			}
			if s.elected[first] {
				step = "replicated"
			}
			s.wipe(a)
		}
		s.round()
		s.round()
		if !s.settle() {
			s.fail("disk lost at point %d (%s): no cluster: %s", at, step, s.why())
		}
		seen[step]++
		now := s.at[a].d.state
		if kept := now.ClusterID == first && !first.IsZero(); kept != (step == "replicated") {
			t.Errorf("disk lost at point %d (%s): cluster %s, and then %s", at, step, first.Short(), now.ClusterID.Short())
		}
	}
	for _, step := range []string{"0 promises", "1 promises", "2 promises", "3 promises", "founded", "replicated"} {
		if seen[step] == 0 {
			t.Errorf("no run lost the disk at step %q: %v", step, seen)
		}
	}
}

// If the first leader receives votes and then loses its disk before it replicates anything, the
// voters do not bootstrap another cluster. Every node reports why it is waiting.
func TestBootstrap_VotedAndNothingReplicated(t *testing.T) {
	s := newSim(t, 3)
	for len(s.confs) == 0 {
		s.step(s.at[s.addrs[0]])
	}
	b := s.at[s.addrs[1]].d
	b.raft = b.state.Promise.ClusterID // simulate that b has voted
	s.wipe(s.addrs[0])
	if s.settle() {
		t.Fatal("a cluster was formed", s.log)
	}
	for _, addr := range []string{s.addrs[0], s.addrs[2]} {
		if w := s.at[addr].f.Waiting(); !strings.Contains(w, "hostb:7421") && !strings.Contains(w, "cluster") {
			t.Errorf("%s waits for %q", addr, w)
		}
	}
}

// A coordinator that still has its promise but has lost its Raft state does not bootstrap its
// cluster again, because that would forget votes.
func TestBootstrap_CoordinatorLosesRaftStateOnly(t *testing.T) {
	s := newSim(t, 3)
	s.round()
	s.round()
	a := s.at[s.addrs[0]]
	s.crash(a)
	a.d.raft, a.d.conf, a.d.state.ClusterID, a.d.state.Generation, a.d.state.Started = datadir.ClusterID{}, nil, datadir.ClusterID{}, 0, false
	p := s.start(s.addrs[0], a.d)
	s.round()
	if he, ok := errors.AsType[*halt.Error](p.err); !ok || he.Reason != halt.Damaged {
		t.Fatalf("ends with %v", p.err)
	}
}

// A replacement node at a new address joins the cluster, although the other nodes were started with
// the old address. The node does not join if only a minority of its initial peers belongs to the
// cluster, because its list of peers may be wrong.
func TestBootstrap_ReplacedAtNewAddress(t *testing.T) {
	s := newSim(t, 3)
	if !s.settle() {
		t.Fatal("no cluster", s.log)
	}
	s.crash(s.at[s.addrs[2]])
	lost := s.newDisk("hostx:7421")
	s.start("hostx:7421", lost, s.addrs[0], "hosty:7421", "hostx:7421")
	d := s.newDisk("hostd:7421")
	s.start("hostd:7421", d, s.addrs[0], s.addrs[1], "hostd:7421")
	for range 10 {
		s.round()
	}
	if of := s.at[s.addrs[0]].d.state.ClusterID; d.state.ClusterID != of {
		t.Errorf("it belongs to %v instead of %v: %v", d.state.ClusterID, of, s.log)
	}
	if !lost.state.ClusterID.IsZero() {
		t.Error("one that knows one member joins, too")
	}
}

// Nodes that were started with different addresses, with a duplicate address, or without
// --bootstrap-expect do not bootstrap, and report which node differs.
func TestBootstrap_DifferentInitialPeers(t *testing.T) {
	s := newSim(t, 3)
	c := s.at[s.addrs[2]]
	s.crash(c)
	s.start(c.d.addr, c.d, s.addrs[2], "hostx:1", "hosty:1")
	if s.settle() || len(s.confs) > 0 {
		t.Fatal("founded", s.log)
	}
	if w := s.at[s.addrs[0]].f.Waiting(); !strings.Contains(w, "was started with different peer addresses: hostc:7421,hostx:1,hosty:1 instead of") {
		t.Errorf("the coordinator waits for %q", w)
	}
	s.at[s.addrs[2]].f.cfg.InitialPeers = nil
	s.step(s.at[s.addrs[0]])
	if w := s.at[s.addrs[0]].f.Waiting(); !strings.Contains(w, "without --bootstrap-expect") {
		t.Errorf("the coordinator waits for %q", w)
	}
	s.at[s.addrs[2]] = s.at[s.addrs[1]]
	s.step(s.at[s.addrs[0]])
	if w := s.at[s.addrs[0]].f.Waiting(); !strings.Contains(w, "are the same node hostb-00000002") {
		t.Errorf("the coordinator waits for %q", w)
	}
}

// Two nodes with the same name do not bootstrap, and the coordinator reports the name.
func TestBootstrap_TwoNodesWithOneName(t *testing.T) {
	s := newSim(t, 3)
	c := s.addrs[2]
	s.crash(s.at[c])
	d := s.newDisk(c)
	d.id = "hostb-0000000f"
	d.state.Node = d.id
	s.start(c, d)
	if s.settle() || len(s.confs) > 0 {
		t.Fatal("founded", s.log)
	}
	if w := s.at[s.addrs[0]].f.Waiting(); !strings.Contains(w, `two nodes have the name "hostb", at hostb:7421 and hostc:7421`) {
		t.Errorf("the coordinator waits for %q", w)
	}
}

// After two faults during a bootstrap, the nodes never form two clusters, and every waiting node
// reports a reason. The faults hit the coordinator and one other node, in clusters of two or three
// nodes. With -sim.full, the test tries all pairs of fault points.
func TestBootstrap_TwoFaultsAnywhere(t *testing.T) {
	testutil.Medium(t)
	for _, n := range []int{2, 3} {
		runs := 0
		events := faults(newSim(t, n).addrs[:2], newSim(t, n).addrs[:1])
		last, stride := points(t, n), 5
		if *simFull {
			stride = 1
		}
		for first := 1; first <= last; first += stride {
			for second := first + 1; second <= last+4; second += stride * (n - 1) {
				for _, e1 := range events {
					for _, e2 := range events {
						s := newSim(t, n)
						s.script[first] = func(*proc) { s.note("%s", e1.name); e1.do(s) }
						s.script[second] = func(*proc) { s.note("%s", e2.name); e2.do(s) }
						s.round()
						s.round()
						s.settle()
						runs++
					}
				}
			}
		}
		t.Logf("%d nodes: %d runs", n, runs)
	}
}

// Runs random schedules of many faults, with nodes whose initial peers differ. The nodes never form
// two clusters, no node promises a lower cluster ID than before, and every waiting node reports a
// reason.
func TestBootstrap_RandomFaults(t *testing.T) {
	testutil.Long(t)
	seed := *simSeed
	if seed == 0 {
		seed = testutil.Seed(t)
	}
	runs := *simRuns
	if testutil.Race {
		runs /= 10
	}
	formed := 0
	for i := range runs {
		if randomBootstrap(t, seed+uint64(i)) {
			formed++
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("seed %d: %d of %d runs formed a cluster with all nodes", seed, formed, runs)
	if formed == 0 || formed == runs {
		t.Fatal("the faults do not reach both outcomes: the test shows nothing")
	}
}

func randomBootstrap(t *testing.T, seed uint64) bool {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 1))
	n := 2 + rng.IntN(3)
	s := newSim(t, n)
	s.note("seed %d", seed)
	returning := rng.Perm(n)[:n/2] // only a minority of the disks may return
	if rng.IntN(2) == 0 {
		returning[0] = 0 // in half of the runs, make the coordinator's disk one of the disks that return
	}
	var back []string
	for _, i := range returning {
		back = append(back, s.addrs[i])
	}
	events := faults(s.addrs, back)
	if rng.IntN(3) == 0 { // one node was started with fewer addresses
		addr := s.addrs[rng.IntN(n)]
		d := s.at[addr].d
		s.crash(s.at[addr])
		peers := []string{addr}
		for _, other := range s.addrs {
			if other != addr && rng.IntN(2) == 0 {
				peers = append(peers, other)
			}
		}
		start, err := NewInitialPeers(len(peers), addr, peers)
		if err != nil {
			t.Fatal(err)
		}
		s.start(addr, d, start...)
	}
	for range 1 + rng.IntN(8) {
		e := events[rng.IntN(len(events))]
		s.script[1+rng.IntN(120)] = func(*proc) { s.note("%s", e.name); e.do(s) }
	}
	for range 2 + rng.IntN(6) {
		s.round()
	}
	return s.settle()
}

// Runs random interleavings of several processes, including two that share an address. The test
// pauses and resumes the processes at every call and write, while it removes and restores disks and
// reassigns addresses. The nodes never form two clusters, and no node promises a lower cluster ID
// than before.
func TestBootstrap_RandomInterleavings(t *testing.T) {
	testutil.Long(t)
	seed := *simSeed
	if seed == 0 {
		seed = testutil.Seed(t)
	}
	runs := *simRuns
	if testutil.Race {
		runs /= 10
	}
	formed := 0
	for i := range runs {
		if interleave(t, seed+uint64(i)) {
			formed++
		}
	}
	t.Logf("seed %d: %d of %d runs formed a cluster with all nodes", seed, formed, runs)
	if formed == 0 || formed == runs {
		t.Fatal("the faults do not reach both outcomes: the test shows nothing")
	}
}

func interleave(t *testing.T, seed uint64) bool {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 2))
	s := newSim(t, 2+rng.IntN(2))
	s.note("seed %d", seed)
	faulty := 1 + rng.IntN(15) // probability of a fault, in percent
	a := s.addrs[0]
	var tasks []*task
	for range 50 + rng.IntN(250) {
		addr := s.addrs[rng.IntN(len(s.addrs))]
		switch roll := rng.IntN(100); {
		case roll < faulty/3:
			s.cut[addr] = !s.cut[addr]
		case roll < faulty*2/3:
			// Start a second process at the coordinator's address, or switch which one answers.
			mine := slices.DeleteFunc(slices.Clone(s.procs), func(p *proc) bool { return p.d.addr != a })
			if len(mine) < 2 {
				s.start(a, s.newDisk(a))
			} else {
				s.at[a] = mine[rng.IntN(len(mine))]
				s.note("%s answers", s.at[a].d.id)
			}
		case roll < faulty*5/6:
			s.restart(addr)
		case roll < faulty:
			s.wipe(addr)
		case roll < faulty+10:
			s.campaign(s.procs[rng.IntN(len(s.procs))])
		case roll < faulty+25 || len(tasks) == 0:
			if p := s.procs[rng.IntN(len(s.procs))]; !p.stepping && !p.granting {
				tasks = append(tasks, s.spawn(p))
			}
		default:
			s.proceed(tasks[rng.IntN(len(tasks))])
		}
		tasks = slices.DeleteFunc(tasks, func(t *task) bool { return t.done })
		s.check()
	}
	for _, t := range tasks {
		for !t.done {
			s.proceed(t)
			s.check()
		}
	}
	return s.settle()
}

// The initial peers include the node's own address, whether or not it was listed, and their count
// must equal the expected number of nodes.
func TestNewInitialPeers(t *testing.T) {
	for _, tc := range []struct {
		expect int
		self   string
		peers  []string
		want   string // the list of peers, or a substring of the error
	}{
		{1, "a:1", nil, "a:1"},
		{3, "b:1", []string{"c:1", "a:1"}, "a:1,b:1,c:1"},
		{3, "b:1", []string{"c:1", "B:01", "a:1", "a:1"}, "a:1,b:1,c:1"},
		{3, "b:1", []string{"c:1"}, "is 3, but there are 2 distinct peer addresses, including this node's: b:1,c:1"},
		{2, "b:1", []string{"c:1", "a:1"}, "is 2, but there are 3"},
		{0, "b:1", nil, "between 1 and 15"},
		{16, "b:1", nil, "between 1 and 15"},
		{2, "0.0.0.0:1", []string{"a:1"}, "is a wildcard address"},
		{2, "a:1", []string{"b"}, "is not host:port"},
	} {
		peers, err := NewInitialPeers(tc.expect, tc.self, tc.peers)
		got := peers.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) || err != nil && !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("NewInitialPeers(%d, %s, %s) = %s, want %s", tc.expect, tc.self, tc.peers, got, tc.want)
		}
	}
}
