// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/jepsen/mutant"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
)

// node is a simulated machine. Its supervisor starts a process whenever none is running and no
// fault keeps it down.
type node struct {
	world *world
	ip    netip.Addr
	cfg   cluster.Config
	clock clock
	zone  int
	// speed is the rate of the monotonic clock, in percent.
	speed int
	// isRehearsal is true if the node forms a second cluster, which has a log of its own.
	isRehearsal bool
	// failing is locked by a fault while it watches the syncs, so that only one such fault affects
	// the node at a time.
	failing sync.Mutex

	mu      sync.Mutex // guards all below
	changed sync.Cond  // signaled when the field held decreases
	disk    *simdisk.Disk
	process *process // nil if no process is running
	// held counts the faults that keep the node down.
	held int
	// allowedExits lists the exit reasons that the active faults allow.
	allowedExits []halt.Reason
}

// process is one run of a node. It serves as the node's cluster.Network and log writer.
type process struct {
	*simnet.Host

	name   string
	world  *world
	group  *goruntime.Group
	opened atomic.Pointer[cluster.Node] // nil until cluster.Open has returned
	// killed is closed when the process has lost its network and its disk. Its remaining goroutines
	// have no visible effect.
	killed chan struct{}
	// allowedExits lists every exit reason allowed at any time during this process. It is guarded by the
	// node's mu.
	allowedExits []halt.Reason
}

func nodeName(i int) string { return fmt.Sprint("n", i+1) }

func nodeIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{127, 77, 0, byte(i + 1)}) }

// drawTuning chooses small memory limits, so that a one-minute run flushes and compacts. Half of
// the runs also keep a short log, so that a node that was down fetches a snapshot.
func drawTuning(rng *rand.Rand) cluster.Tuning {
	t := cluster.Tuning{BallastBytes: -1, CacheBytes: 4 << 20, MemTableBytes: 4 << 20}
	// Usually choose a longer commit timeout, because Raft's default of 10 ms accounts for most of
	// an idle cluster's CPU time.
	t.Raft.Commit = pick(rng, 0, 50*time.Millisecond, 100*time.Millisecond, 200*time.Millisecond)
	if rng.IntN(2) == 0 {
		t.Retention = consensus.Retention{SnapshotEvery: 2 * time.Second, KeepBytes: 16 << 10, KeepBehindBytes: 32 << 10, CacheBytes: 64 << 10, SegmentBytes: 128 << 10}
	}
	return t
}

func newNode(w *world, i int, tuning cluster.Tuning, rng *rand.Rand) *node {
	n := &node{world: w, ip: nodeIP(i), disk: simdisk.New(rng.Uint64())}
	n.disk.SetDelay(w.syncTime)
	n.changed.L = &n.mu
	n.clock.set(between(rng, -50*time.Millisecond, 50*time.Millisecond), (rng.Float64()-0.5)*1e-4)
	at := func(ip netip.Addr, port uint16) string { return netip.AddrPortFrom(ip, port).String() }
	name := nodeName(i)
	n.speed = 100 - pick(rng, 0, w.Drift, int(rng.Float64()*float64(w.Drift)))
	w.log.Info("monotonic clock", "node", name, "percent", n.speed)
	n.cfg = cluster.Config{
		Name: name, DataDir: "/hawser/" + name, SecretFile: secretFile, BootstrapExpect: w.Voters, Tuning: tuning,
		ClientAddr: at(n.ip, 7420), PeerAddr: at(n.ip, 7421), GossipAddr: at(n.ip, 7422), HTTPAddr: at(n.ip, 7480),
	}
	for other := range w.Voters {
		n.cfg.Join = append(n.cfg.Join, at(nodeIP(other), 7421))
	}
	n.cfg.Tuning.Wall = &n.clock
	if w.location != nil {
		n.cfg.Backup, n.cfg.AwaitArchive = w.backups.scheduleOf(name), w.number > 0
		if w.number == 0 {
			n.cfg.AdminTokenFile = w.backups.credentials().Token
		}
	}
	return n
}

// String returns the node's name.
func (n *node) String() string { return n.cfg.Name }

// sends reports whether the node is the sender on a network link.
func (n *node) sends(from, _ netip.Addr) bool { return from == n.ip }

// supervise restarts the node's process until the simulation ends.
func (n *node) supervise(ctx context.Context) {
	for {
		p, cfg := n.boot()
		ended := make(chan error)
		p.group.Go(func() { ended <- p.run(ctx, cfg) })
		err := <-ended
		n.mu.Lock()
		hasEnded, excuses := n.process == p, p.allowedExits
		if hasEnded {
			n.killLocked(simdisk.Kill)
		}
		n.mu.Unlock()
		if opened := p.opened.Load(); opened != nil {
			go opened.Crash() //nolint:contextcheck // the process is already dead; Crash only frees its goroutines and memory
		}
		if !hasEnded || err == nil {
			continue
		}
		n.world.log.Warn("process exited", "node", n, "error", err)
		if stopped, ok := errors.AsType[*halt.Error](err); !ok || !slices.Contains(excuses, stopped.Reason) {
			n.world.report(mutant.Ended, fmt.Errorf("%s: %w", n, err))
		}
		time.Sleep(time.Second)
	}
}

// boot waits until the node may run, and returns a new process with its configuration.
func (n *node) boot() (*process, cluster.Config) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.held > 0 {
		n.changed.Wait()
	}
	p := &process{
		Host: n.world.net.Host(n.ip), name: n.cfg.Name, world: n.world, group: goruntime.NewGroup(n.speed),
		killed: make(chan struct{}), allowedExits: slices.Clone(n.allowedExits),
	}
	n.process = p
	cfg := n.cfg
	if n.world.location != nil {
		cfg.Backup.To = n.world.place(n.world.location.Bucket, n.cfg.Name, p.killed)
	}
	if !n.isRehearsal {
		cfg.Tuning.OnApply = new(p.recordApplied)
	}
	cfg.Tuning.Network, cfg.Tuning.Ports, cfg.Tuning.FS, cfg.Logger = p, p, n.disk.FS(), n.world.logger(p).With("at", n)
	cfg.Tuning.Resolver = p
	return p, cfg
}

// recordApplied adds an entry to the cluster's committed entries, unless the process was killed. The
// goroutines of a killed leader can finish a sync on their copy of the disk, and then apply an entry that
// the real disk has lost.
func (p *process) recordApplied(index, term uint64, data []byte) {
	select {
	case <-p.killed:
		return
	default:
	}
	p.world.terms.add(appliedEntry{node: p.name, index: index, term: term})
	if p.world.location != nil {
		p.world.applied.Add(index, term, data, goruntime.Now())
	}
}

// haltTime is the shutdown time that the server allows a node that has halted.
const haltTime = 2 * time.Second

// run runs the node until it is killed or halts, and returns the reason that it halted.
func (p *process) run(ctx context.Context, cfg cluster.Config) error {
	opened, err := cluster.Open(ctx, cfg)
	if err != nil {
		return err
	}
	p.opened.Store(opened)
	select {
	case <-p.killed:
		return nil
	case <-opened.Done():
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_ = opened.Close(ctx) // only the reason for halting matters
	}()
	select {
	case <-closed:
	case <-p.killed:
	case <-time.After(haltTime):
	}
	return opened.Err()
}

// Delivers implements cluster.Network; the simulated network itself loses packets.
func (*process) Delivers(string) bool { return true }

// Listener implements cluster.Network.
func (*process) Listener(l net.Listener) net.Listener { return l }

// Write receives one line of the process's log.
func (p *process) Write(line []byte) (int, error) {
	select {
	case <-p.killed:
		return len(line), nil
	default:
	}
	if bytes.Contains(line, []byte("call panicked")) {
		p.world.report("no call has panicked", fmt.Errorf("%.300s", line))
	}
	if p.world.location != nil {
		p.world.checkLogLine(line)
	}
	p.world.checkQuiet(line)
	return os.Stderr.Write(line)
}

// killLocked kills the running process, if any, and applies loss to the disk.
func (n *node) killLocked(loss simdisk.Loss) {
	n.disk.Crash()
	if p := n.process; p != nil {
		n.process = nil
		close(p.killed)
		p.Kill()
		p.group.End()
	}
	n.disk.Restart(loss)
}

// kill kills the process immediately. The supervisor then starts a new process, unless a call of
// hold prevents it.
func (n *node) kill(loss simdisk.Loss) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.killLocked(loss)
}

// destroy kills the process, and keeps the node down for the rest of the run.
func (n *node) destroy() {
	n.hold()
	n.kill(simdisk.Kill)
}

// hold keeps the supervisor from starting a process until release is called.
func (n *node) hold() (release func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held++
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.held--
		n.changed.Signal()
	}
}

// allowExit allows the current process, and those that start before end is called, to exit for the
// given reasons.
func (n *node) allowExit(reasons ...halt.Reason) (end func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.allowedExits = append(n.allowedExits, reasons...)
	if p := n.process; p != nil {
		p.allowedExits = append(p.allowedExits, reasons...)
	}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, reason := range reasons {
			i := slices.Index(n.allowedExits, reason)
			n.allowedExits = slices.Delete(n.allowedExits, i, i+1)
		}
	}
}

// pause stops the present process, if one runs, as SIGSTOP does.
func (n *node) pause() (resume func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil {
		return func() {}
	}
	return n.process.group.Pause()
}

// ended returns a channel that is closed when the present process has ended.
func (n *node) ended() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != nil {
		return n.process.killed
	}
	none := make(chan struct{})
	close(none)
	return none
}

// endsWithin reports whether the channel ended is closed before the timeout left expires. The
// timeout does not count time in which the node is paused or its disk hangs.
func (n *node) endsWithin(ended <-chan struct{}, left time.Duration) bool {
	const step = 100 * time.Millisecond
	for left > 0 {
		select {
		case <-ended:
			return true
		case <-time.After(step):
		}
		n.mu.Lock()
		if !slices.Contains(n.allowedExits, halt.Hung) {
			left -= step
		}
		n.mu.Unlock()
	}
	return false
}

// currentDisk returns the machine's current disk.
func (n *node) currentDisk() *simdisk.Disk {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.disk
}

// swap kills the process and gives the machine another disk.
func (n *node) swap(d *simdisk.Disk) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.killLocked(simdisk.Kill)
	n.disk = d
	d.SetDelay(n.world.syncTime)
}

// running returns the node of the current process, or nil if there is no process or it is still
// starting.
func (n *node) running() *cluster.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil {
		return nil
	}
	return n.process.opened.Load()
}

// leads reports whether the node considers itself the leader.
func (n *node) leads() bool {
	opened := n.running()
	return opened != nil && opened.Leads()
}

func (n *node) ready(ctx context.Context) error {
	if opened := n.running(); opened != nil {
		return opened.Ready(ctx)
	}
	return errors.New("the node is not running")
}
