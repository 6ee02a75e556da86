// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/cluster/datadir"
)

// sim is a network of bootstrapping nodes without time or goroutines. There is a fault point before
// and after every call and every durable write. At each point a script may crash a process, take
// its disk, cut its network, or let a second process answer at its address while the first is
// paused in a call.
//
// The Raft model covers only the relevant rules. A disk that bootstrapped X, or received it by
// replication, holds X's configuration and may request votes under X. A disk grants a vote only
// while its identity is X, and has Raft state from then on.
type sim struct {
	t     *testing.T
	addrs []string
	at    map[string]*proc // the process that answers at each address
	procs []*proc          // all running processes, including those that receive no calls because another process has taken their address
	shelf map[string][]*simDisk
	cut   map[string]bool // addresses that are isolated
	disks int

	point   int
	script  map[int]func(*proc) // maps the number of a fault point to its fault, which receives the process that reached the point
	depth   int
	elected map[datadir.ClusterID]bool
	confs   map[datadir.ClusterID][]string
	lines   map[datadir.ClusterID]string // the initial peers of each cluster
	log     []string

	task   *task // the running task during an interleaving, or nil
	failed string
}

// task is one bootstrap round of a process. It pauses at every fault point until it is resumed, so
// that the rounds of several processes can interleave in any order.
type task struct {
	resume, stopped chan struct{}
	done            bool
}

// spawn starts a bootstrap round of p, and runs it to its first fault point.
func (s *sim) spawn(p *proc) *task {
	t := &task{resume: make(chan struct{}), stopped: make(chan struct{})}
	go func() {
		<-t.resume
		s.step(p)
		t.done = true
		t.stopped <- struct{}{}
	}()
	s.proceed(t)
	return t
}

// proceed runs t until its next fault point, or until it finishes.
func (s *sim) proceed(t *task) {
	s.task = t
	t.resume <- struct{}{}
	<-t.stopped
	s.task = nil
	if s.failed != "" {
		s.t.Fatal(s.failed)
	}
}

type simDisk struct {
	id    string
	addr  string
	state datadir.State
	raft  datadir.ClusterID // cluster of the Raft state, or zero if there is none
	conf  []string          // the voters in the Raft configuration, if there is one
	held  int               // number of processes that use this disk
}

type proc struct {
	s         *sim
	d         *simDisk
	f         *Bootstrapper
	crashed   bool
	stepping  bool
	granting  bool
	quiesced  int
	belonging bool
	err       error
}

var errCrashed = errors.New("process crashed")

func newSim(t *testing.T, n int) *sim {
	t.Helper()
	s := &sim{
		t: t, at: map[string]*proc{}, shelf: map[string][]*simDisk{}, cut: map[string]bool{},
		script: map[int]func(*proc){}, elected: map[datadir.ClusterID]bool{}, confs: map[datadir.ClusterID][]string{}, lines: map[datadir.ClusterID]string{},
	}
	for i := range n {
		s.addrs = append(s.addrs, fmt.Sprintf("host%c:7421", 'a'+i))
	}
	for _, addr := range s.addrs {
		s.start(addr, s.newDisk(addr))
	}
	return s
}

func (s *sim) newDisk(addr string) *simDisk {
	s.disks++
	id := fmt.Sprintf("%s-%08x", addr[:5], s.disks)
	return &simDisk{id: id, addr: addr, state: datadir.NewState(id)}
}

// start runs a process on d at addr, with the full list of initial peers.
func (s *sim) start(addr string, d *simDisk, peers ...string) *proc {
	s.note("start %s", d.id)
	if len(peers) == 0 {
		peers = s.addrs
	}
	p := &proc{s: s, d: d}
	d.held++
	f, err := NewBootstrapper(BootstrapConfig{
		Self: datadir.Address{ID: d.id, Peer: addr}, InitialPeers: peers, Store: p, Dialer: p, Replica: p, JoinAfter: 1, FeatureLevel: 1,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	f.serial = true
	p.f = f
	s.at[addr] = p
	s.procs = append(s.procs, p)
	return p
}

func (s *sim) note(format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf("%d: ", s.point)+fmt.Sprintf(format, args...))
}

// crash stops p. Its disk stays at its address until another process starts on it.
func (s *sim) crash(p *proc) {
	if p.crashed {
		return
	}
	s.note("crash %s", p.d.id)
	p.crashed = true
	p.d.held--
	s.procs = slices.DeleteFunc(s.procs, func(q *proc) bool { return q == p })
}

// restart crashes the process at addr and starts it again on the same disk.
func (s *sim) restart(addr string) {
	p := s.at[addr]
	s.crash(p)
	s.start(addr, p.d)
}

// wipe restarts addr with an empty disk, and sets the old disk aside.
func (s *sim) wipe(addr string) {
	p := s.at[addr]
	s.crash(p)
	s.shelf[addr] = append(s.shelf[addr], p.d)
	s.start(addr, s.newDisk(addr))
}

// swapBack restarts addr with the disk that it lost, if there is one.
func (s *sim) swapBack(addr string) {
	old := s.shelf[addr]
	if len(old) == 0 {
		return
	}
	p := s.at[addr]
	s.crash(p)
	s.shelf[addr] = append(slices.Clone(old[:len(old)-1]), p.d)
	s.start(addr, old[len(old)-1])
}

// zombie pauses the process at addr, and lets a second process answer at that address for the given
// number of rounds. The second process runs on an empty disk. If shelved is set, it runs on the
// disk that was last set aside, if there is one. zombie then resumes the first process, which
// receives calls again if back is set.
func (s *sim) zombie(addr string, rounds int, shelved, back bool) {
	first := s.at[addr]
	d := s.newDisk(addr)
	if old := s.shelf[addr]; shelved && len(old) > 0 {
		d, s.shelf[addr] = old[len(old)-1], old[:len(old)-1]
	}
	s.note("zombie %s", first.d.id)
	s.start(addr, d)
	for range rounds {
		s.round()
	}
	if back && !first.crashed {
		second := s.at[addr]
		s.at[addr] = first
		s.note("back %s", first.d.id)
		_ = second // continues as a zombie, which can make calls but receives none
	}
}

// here marks a fault point, at which the simulation may pause p or inject a fault.
func (s *sim) here(p *proc) {
	s.point++
	if t := s.task; t != nil {
		t.stopped <- struct{}{}
		<-t.resume
		return
	}
	if s.point > 20000 {
		s.t.Fatal("the simulation does not end")
	}
	if do := s.script[s.point]; do != nil && s.depth < 3 {
		s.depth++
		do(p)
		s.depth--
		s.check()
	}
}

// round steps every process once and lets every candidate ask for votes.
func (s *sim) round() {
	for _, p := range slices.Clone(s.procs) {
		s.step(p)
		s.check()
	}
	for _, p := range slices.Clone(s.procs) {
		s.campaign(p)
		s.check()
	}
}

func (s *sim) step(p *proc) {
	if p.crashed || p.stepping || p.granting || p.err != nil {
		return
	}
	p.stepping = true
	defer func() { p.stepping = false }()
	done, err := p.f.step(context.Background())
	if p.crashed {
		return
	}
	p.belonging, p.err = done, err
}

// campaign simulates an election with p as the candidate, if p's configuration includes p.
func (s *sim) campaign(p *proc) {
	x := p.d.raft
	if p.crashed || p.quiesced > 0 || p.d.conf == nil || p.identity() != x || !slices.Contains(p.d.conf, p.d.id) {
		return
	}
	var voters []*proc
	for _, addr := range s.addrs {
		v := s.at[addr]
		if v.d == p.d || !slices.Contains(p.d.conf, v.d.id) || !s.reaches(p, v) || v.quiesced > 0 || v.identity() != x {
			continue
		}
		if v.d.conf == nil && !v.d.state.IsInitialMember(p.d.id) {
			continue
		}
		if !v.d.raft.IsZero() && v.d.raft != x {
			s.fail("%s has raft state under %s and identity %s", v.d.id, v.d.raft.Short(), x.Short())
		}
		v.d.raft = x // voting gives the voter durable Raft state
		voters = append(voters, v)
	}
	if len(voters)+1 <= len(p.d.conf)/2 {
		return
	}
	if !s.elected[x] {
		s.note("%s elected under %s", p.d.id, x.Short())
	}
	s.elected[x] = true
	for _, v := range voters {
		v.d.conf = p.d.conf
	}
}

func (p *proc) identity() datadir.ClusterID {
	id, _ := p.d.state.Identity()
	return id
}

func (s *sim) reaches(from, to *proc) bool {
	return !from.crashed && !to.crashed && !s.cut[from.d.addr] && !s.cut[to.d.addr]
}

func (s *sim) fail(format string, args ...any) {
	s.t.Helper()
	message := fmt.Sprintf("%s\nhistory: %v", fmt.Sprintf(format, args...), s.log)
	if s.task != nil {
		s.failed = message // only the test's own goroutine may call Fatal
		return
	}
	s.t.Fatal(message)
}

// check verifies that one list of initial peers never yields two working clusters. Among the
// clusters bootstrapped from one list, at most one may have a majority of initial members that can
// still vote, and at most one a majority that has voted. Lists of one node are exempt, because each
// such process forms its own cluster.
func (s *sim) check() {
	able, ruling := map[string]int{}, map[string]int{}
	for x, conf := range s.confs {
		if len(conf) == 1 {
			continue
		}
		if s.majority(conf, func(d *simDisk) bool { id, _ := d.state.Identity(); return id == x }) {
			able[s.lines[x]]++
		}
		if s.elected[x] && s.majority(conf, func(d *simDisk) bool { return d.raft == x }) {
			ruling[s.lines[x]]++
		}
	}
	for peers, n := range able {
		if n > 1 || ruling[peers] > 1 {
			s.fail("from %s: %d clusters have a majority of founders that can vote, %d one that did", peers, n, ruling[peers])
		}
	}
}

func (s *sim) majority(conf []string, is func(*simDisk) bool) bool {
	n := 0
	for _, id := range conf {
		if s.inService(id, is) {
			n++
		}
	}
	return n > len(conf)/2
}

// inService reports whether the disk of node id satisfies the predicate is. It considers only disks
// that a process is using, or that a crashed process has left at its address.
func (s *sim) inService(id string, is func(*simDisk) bool) bool {
	for _, p := range s.procs {
		if p.d.id == id && is(p.d) {
			return true
		}
	}
	for _, p := range s.at {
		if p.d.id == id && is(p.d) {
			return true
		}
	}
	return false
}

// settle stops the processes that another process has displaced from their address, heals the
// network, and runs all processes until nothing changes. It reports whether every node belongs to
// the same cluster, and fails the test if a node waits without a reason.
func (s *sim) settle() bool {
	s.t.Helper()
	clear(s.script)
	clear(s.cut)
	for _, p := range slices.Clone(s.procs) {
		if s.at[p.d.addr] != p {
			s.crash(p)
		}
	}
	for _, addr := range s.addrs {
		if s.at[addr].crashed {
			s.start(addr, s.at[addr].d)
		}
	}
	for range 8 {
		s.round()
	}
	formed := true
	for _, addr := range s.addrs {
		p := s.at[addr]
		if !p.belonging {
			formed = false
			if p.err == nil && p.f.Waiting() == "" {
				s.fail("%s waits and does not say for what", p.d.id)
			}
		}
	}
	return formed && len(s.elected) > 0
}

func (s *sim) why() string {
	var why string
	for _, addr := range s.addrs {
		why += fmt.Sprintf("\n%s: belongs %v, error %v, waits %q", s.at[addr].d.id, s.at[addr].belonging, s.at[addr].err, s.at[addr].f.Waiting())
	}
	return why
}
