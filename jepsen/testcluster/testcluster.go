// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package testcluster runs a cluster of real hawser processes, on a network and disks that inject
// faults if the machine supports them.
package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/clientproc"
	"github.com/hawserdb/hawser/jepsen/faultclock"
	"github.com/hawserdb/hawser/jepsen/faultfs"
	"github.com/hawserdb/hawser/jepsen/faultnet"
	"github.com/hawserdb/hawser/jepsen/runner"
)

// Config configures a test cluster.
type Config struct {
	// Program is the hawser executable.
	Program string
	// Previous is the executable of an older version with which the cluster starts, or "".
	Previous string
	// Dir holds the nodes' files; it must be empty.
	Dir string
	// Nodes is the number of nodes.
	Nodes int
	// Seed seeds the random behavior of the links.
	Seed uint64
	// Secure makes clients use TLS and authenticate.
	Secure bool
	Log    *slog.Logger
}

// Cluster is a running cluster of Size nodes, to which faults can add one spare node. It is safe
// for concurrent use.
type Cluster struct {
	*localcluster.Cluster

	// Watchdog bounds the phases of a run. The caller begins each phase between Start and Close.
	Watchdog *Watchdog
	// Network connects the nodes and this process, whose host index is Hosts(). It is nil if the
	// nodes use loopback. Joined describes how the nodes are connected and, if they fell back to
	// loopback, why.
	Network *faultnet.LAN
	Joined  string
	// Disks holds the nodes' disks. It is nil if they use the machine's disk, and WithoutDisks then
	// gives the reason.
	Disks        []*faultfs.Disk
	WithoutDisks string
	// ClientProcesses holds the client processes. The caller starts, assigns and stops them.
	ClientProcesses []*clientproc.Group
	// Resource is the process of the fenced resource. The caller starts, assigns and stops it.
	Resource *clientproc.Resource
	// WithoutClocks is the reason that the nodes' clocks cannot be set, or "".
	WithoutClocks string

	// Previous is the executable of an older version, or "".
	Previous string

	// Files holds an administrator's credentials, and Token is that administrator's token.
	// AuthorityKey is the key file of the CA in Files.CA. All are empty without access control.
	Files               client.Files
	Token, AuthorityKey string

	dir     string
	program string
	slots   *slotTable
	foreign *localcluster.Cluster
	metrics http.Client
}

// Timeouts for starting and stopping a cluster.
const (
	startTimeout = 60 * time.Second
	stopTimeout  = 20 * time.Second
)

// Start starts a cluster and waits until it is ready. The caller closes it.
func Start(ctx context.Context, cfg Config) (*Cluster, error) {
	r := &Cluster{Watchdog: newWatchdog(cfg.Log, cfg.Dir)}
	r.Watchdog.Expect("the cluster to start", startTimeout)
	if err := r.start(ctx, cfg); err != nil {
		return nil, errors.Join(err, r.Close(ctx))
	}
	r.Watchdog.stop() // the caller names its own phases, if any
	return r, nil
}

func (r *Cluster) start(ctx context.Context, cfg Config) error {
	r.dir, r.program, r.Previous = cfg.Dir, cfg.Program, cfg.Previous
	sweep(cfg.Log)
	secret := filepath.Join(cfg.Dir, "secret")
	if err := r.command(ctx, "secret", "generate", "-f", secret); err != nil {
		return err
	}
	plan := localcluster.Config{Path: cmp.Or(cfg.Previous, cfg.Program), BootstrapNodes: cfg.Nodes, SecretFile: secret, Args: []string{"--insecure", "--log-level", "debug"}}
	if err := r.join(cfg, &plan); err != nil {
		return err
	}
	if err := r.mount(cfg, plan.Nodes); err != nil {
		return err
	}
	if cfg.Secure {
		args, err := r.createCerts(ctx, plan.Nodes)
		if err != nil {
			return err
		}
		plan.Args = append(plan.Args, args...)
	}
	r.Cluster = localcluster.NewCluster(plan)
	r.slots = newSlotTable(cfg.Nodes, len(plan.Nodes))
	r.slots.runsPrevious = cfg.Previous != ""
	if err := errors.Join(r.StartAll(), r.startForeign(ctx, cfg, plan.Args)); err != nil {
		return err
	}
	ready, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := errors.Join(r.ReadyAll(ready), r.foreign.ReadyAll(ready)); err != nil {
		return err
	}
	if err := r.recordIDs(ready); err != nil {
		return err
	}
	if cfg.Secure {
		if err := r.enableAuth(ready); err != nil {
			return err
		}
	}
	if _, err := faultclock.Attach(r.Process(0).PID()); err != nil {
		r.WithoutClocks = err.Error()
	}
	return nil
}

// command runs a command of the program under test.
func (r *Cluster) command(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, r.program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("hawser %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// sweep removes the mounts and namespaces left by harnesses that were killed or panicked. Leftovers
// that it cannot remove do no harm.
func sweep(log *slog.Logger) {
	for what, sweep := range map[string]func() ([]string, error){"disks": faultfs.Sweep, "network namespaces": faultnet.Sweep} {
		if swept, err := sweep(); len(swept) > 0 || err != nil {
			log.Warn("cleaning up after an earlier run", "what", what, "removed", swept, "error", err)
		}
	}
}

// mount gives a faultfs disk to every node, or to none if the machine does not support that. It
// fails only if it cannot unmount a disk that it mounted.
func (r *Cluster) mount(cfg Config, nodes []localcluster.Node) error {
	for i := range nodes {
		d, err := faultfs.Mount(nodes[i].Dir)
		if err != nil {
			cfg.Log.Warn("fault-injecting disks are unavailable: skipping disk faults", "error", err)
			r.WithoutDisks = err.Error()
			err = r.unmount()
			r.Disks = nil
			return err
		}
		r.Disks = append(r.Disks, d)
	}
	for i, d := range r.Disks {
		nodes[i].Dir = filepath.Join(d.Path(), "data")
	}
	return nil
}

func (r *Cluster) unmount() error {
	var errs []error
	for _, d := range r.Disks {
		errs = append(errs, d.Close())
	}
	return errors.Join(errs...)
}

// Size returns the intended number of nodes.
func (r *Cluster) Size() int { return len(r.Endpoints()) }

// Spare returns the index of the extra node that membership faults may add to the cluster.
func (r *Cluster) Spare() int { return r.Size() }

// Hosts returns the number of network hosts available to nodes.
func (r *Cluster) Hosts() int { return len(r.Nodes()) }

// Leader returns the index of a node that claims to be the leader, or -1. It asks all nodes at once, so
// that a silent follower does not delay the result.
func (r *Cluster) Leader(ctx context.Context) int {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	isLeader := make([]bool, len(r.Nodes()))
	var requests sync.WaitGroup
	for i := range isLeader {
		requests.Go(func() {
			if value, err := r.Metric(ctx, i, "hawser_leader"); err == nil && value == 1 {
				isLeader[i] = true
				cancel()
			}
		})
	}
	requests.Wait()
	return slices.Index(isLeader, true)
}

// Metric asks a node for one of its metrics.
func (r *Cluster) Metric(ctx context.Context, i int, name string) (float64, error) {
	return runner.Metric(ctx, &r.metrics, r.Nodes()[i].HTTP, name)
}

// Running reports whether the current process of node i is running.
func (r *Cluster) Running(i int) bool { return r.Process(i).Running() }

// Start starts node i. It does nothing if no node should run at index i, as for the spare node
// while it is not in use.
func (r *Cluster) Start(i int) error {
	if r.slots.isEmpty(i) {
		return nil
	}
	var began faultfs.Counts
	if r.Disks != nil {
		began = r.Disks[i].Counts()
	}
	r.slots.change(i, func(p *slot) { p.began, p.stops, p.stood, p.begun = began, 0, 0, append(p.begun, time.Now()) })
	return r.Cluster.Start(i)
}

// Revive restarts every node that has exited, like a supervisor, except those that refuse to run.
// It returns an error for an exit that no fault explains.
func (r *Cluster) Revive() error {
	for i := range r.Nodes() {
		if r.Process(i) == nil || r.Running(i) {
			continue
		}
		if err := r.Explain(i); err != nil {
			return err
		}
		if r.Refuses(i) {
			continue
		}
		if err := r.Start(i); err != nil {
			return err
		}
	}
	return nil
}

// Explain returns an error if node i exited by itself for a reason other than a disk fault, damaged
// files or its removal.
func (r *Cluster) Explain(i int) error {
	p := r.Process(i)
	code := p.ExitCode()
	panicked := strings.Contains(p.Tail(maxTail), "panicked")
	switch {
	case panicked:
	case code == 0 && p.AskedToStop(), code == -1 && p.AskedToEnd(), r.Refuses(i):
		return nil
	case code == halt.Hung.ExitCode() && r.slots.get(i).stood > hungAfter: // the node was paused with a write in flight
		return nil
	case r.Disks != nil && explains(r.slots.get(i).began, r.Disks[i].Counts(), code):
		return nil
	}
	node := r.Nodes()[i]
	return &ExitError{Node: node.Name, Code: code, Reason: halt.Reason(code).String(), Panicked: panicked, Log: node.Log}
}

const (
	// maxTail is the number of bytes at the end of a log that Explain searches.
	maxTail = 64 << 10
	// hungAfter is slightly less than a node's timeout for a hung write.
	hungAfter = 9 * time.Second
)

// explains reports whether the disk faults that occurred between the counter readings began and
// ended explain the exit code. A slow or hung disk explains only the exit code for a hung disk.
func explains(began, ended faultfs.Counts, code int) bool {
	switch code {
	case halt.Log.ExitCode(), halt.Stable.ExitCode(), halt.Engine.ExitCode():
		return ended.SyncErrors > began.SyncErrors || ended.Refused > began.Refused
	case halt.Directory.ExitCode(): // the disk refused the write with which the node marks its data directory as in use
		return ended.Refused > began.Refused
	case halt.Hung.ExitCode():
		return ended.SlowSyncs > began.SlowSyncs || ended.HungSyncs > began.HungSyncs
	}
	return false
}

// BehaviorError is a violation seen in the cluster's own behavior.
type BehaviorError = runner.BehaviorError

// ExitError reports a node exit that no fault explains.
type ExitError struct {
	Node     string
	Code     int
	Reason   string
	Panicked bool
	Log      string
}

// Error implements error.
func (e *ExitError) Error() string {
	s := fmt.Sprintf("node %s exited with code %d (%s)", e.Node, e.Code, e.Reason)
	if e.Panicked {
		s += ", after a panic"
	}
	return s + "; see its log, " + e.Log
}

// Kill sends SIGKILL to node i and waits for it to exit. It first releases hung syncs, which would
// block the exit. If the node has already exited, Kill calls Explain, because no later caller
// would.
func (r *Cluster) Kill(i int) (err error) {
	if r.Disks != nil {
		r.Disks[i].Release()
	}
	p := r.Process(i)
	if p == nil {
		return nil
	}
	if !r.Running(i) {
		err = r.Explain(i)
	}
	return errors.Join(err, p.Kill())
}

// Close stops all nodes and removes the network, even if ctx is done. It returns an error for any
// unexplained node exit, before or during Close.
func (r *Cluster) Close(ctx context.Context) error {
	r.Watchdog.Expect("the nodes to stop, and their disks and network to be removed", 2*stopTimeout)
	defer r.Watchdog.stop()
	var errs []error
	for _, d := range r.Disks {
		d.Set(faultfs.Faults{})
	}
	if r.Cluster != nil {
		errs = append(errs, r.stopAll(ctx))
	}
	errs = append(errs, r.stopForeign(context.WithoutCancel(ctx)), r.unmount())
	if r.Network != nil {
		errs = append(errs, r.Network.Close())
	}
	return errors.Join(errs...)
}

// stopAll stops all nodes, including paused ones, and calls Explain for each.
func (r *Cluster) stopAll(ctx context.Context) error {
	var errs []error
	var running []int
	for i := range r.Nodes() {
		switch {
		case r.Process(i) == nil:
		case r.Running(i):
			running = append(running, i)
			errs = append(errs, r.Process(i).Signal(syscall.SIGCONT))
		default:
			errs = append(errs, r.Explain(i))
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	errs = append(errs, r.StopAll(ctx))
	for _, i := range running {
		errs = append(errs, r.Explain(i))
	}
	return errors.Join(errs...)
}
