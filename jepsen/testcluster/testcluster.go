// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package testcluster runs a cluster of real processes of the built program, on a
// network that can be spoilt if this machine allows it.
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
	"syscall"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/jepsen/clientproc"
	"github.com/hawserdb/hawser/jepsen/faultclock"
	"github.com/hawserdb/hawser/jepsen/faultfs"
	"github.com/hawserdb/hawser/jepsen/faultnet"
	"github.com/hawserdb/hawser/jepsen/runner"
)

// Config describes a rig.
type Config struct {
	// Program is the hawser executable.
	Program string
	// Previous is one of an older version, with which the cluster begins; "" for none.
	Previous string
	// Dir holds the nodes' files; it must be empty.
	Dir string
	// Nodes is how many there are.
	Nodes int
	// Seed decides what links do by chance.
	Seed uint64
	// Secure has clients use TLS and prove who they are.
	Secure bool
	Log    *slog.Logger
}

// Rig is a running cluster of Size nodes, and a place for one more that may join
// it. Its methods may be called from any goroutine.
type Rig struct {
	*localcluster.Cluster

	// Network joins the nodes, and this process with all others, which is host
	// Hosts(); nil when they are joined by loopback. Joined says by what, and why by
	// nothing better.
	Network *faultnet.LAN
	Joined  string
	// Disks are those of the nodes; nil when they use the machine's, and
	// WithoutDisks says why.
	Disks        []*faultfs.Disk
	WithoutDisks string
	// Crews are the processes of clients; who starts them sets and ends them.
	Crews []*clientproc.Crew
	// Resource is the process of the resource that locks guard; who starts it sets and
	// ends it.
	Resource *clientproc.Resource
	// WithoutClocks is why the clock of a node cannot be set; "" when it can.
	WithoutClocks string

	// Previous is the program of an older version, "" for none.
	Previous string

	// Files are by which clients prove to be administrators, whose Token it is, and AuthorityKey is that
	// of the authority Files.CA. They are empty if all clients may do everything.
	Files               client.Files
	Token, AuthorityKey string

	dir      string
	program  string
	roles    *roles
	stranger *localcluster.Cluster
}

// startTime bounds the start of a cluster, stopTime its end.
const (
	startTime = 60 * time.Second
	stopTime  = 20 * time.Second
)

// Start starts a cluster and waits until it is ready. The caller closes it.
func Start(ctx context.Context, cfg Config) (*Rig, error) {
	r := &Rig{}
	if err := r.start(ctx, cfg); err != nil {
		return nil, errors.Join(err, r.Close(ctx))
	}
	return r, nil
}

func (r *Rig) start(ctx context.Context, cfg Config) error {
	r.dir, r.program, r.Previous = cfg.Dir, cfg.Program, cfg.Previous
	sweep(cfg.Log)
	secret := filepath.Join(cfg.Dir, "secret")
	if err := r.command(ctx, "secret", "generate", "-f", secret); err != nil {
		return err
	}
	plan := localcluster.Config{Path: cmp.Or(cfg.Previous, cfg.Program), Founders: cfg.Nodes, SecretFile: secret, Args: []string{"--insecure", "--log-level", "debug"}}
	if err := r.join(cfg, &plan); err != nil {
		return err
	}
	if err := r.mount(cfg, plan.Nodes); err != nil {
		return err
	}
	if cfg.Secure {
		args, err := r.certify(ctx, plan.Nodes)
		if err != nil {
			return err
		}
		plan.Args = append(plan.Args, args...)
	}
	r.Cluster = localcluster.NewCluster(plan)
	r.roles = newRoles(cfg.Nodes, len(plan.Nodes))
	r.roles.previously = cfg.Previous != ""
	if err := errors.Join(r.StartAll(), r.startStranger(ctx, cfg, plan.Args)); err != nil {
		return err
	}
	ready, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if err := errors.Join(r.ReadyAll(ready), r.stranger.ReadyAll(ready)); err != nil {
		return err
	}
	if err := r.learn(ready); err != nil {
		return err
	}
	if cfg.Secure {
		if err := r.enforce(ready); err != nil {
			return err
		}
	}
	if _, err := faultclock.Take(r.Process(0).PID()); err != nil {
		r.WithoutClocks = err.Error()
	}
	return nil
}

// command runs a command of the program under test.
func (r *Rig) command(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, r.program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("hawser %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// sweep takes away what harnesses have left that were killed, or have panicked. What
// cannot be taken away is in nobody's way.
func sweep(log *slog.Logger) {
	for what, sweep := range map[string]func() ([]string, error){"disks": faultfs.Sweep, "network namespaces": faultnet.Sweep} {
		if swept, err := sweep(); len(swept) > 0 || err != nil {
			log.Warn("an earlier run has left something", "what", what, "removed", swept, "error", err)
		}
	}
}

// mount gives every node a disk of its own, or none if that cannot be done here. The
// error is of a disk that was made and cannot be taken away again.
func (r *Rig) mount(cfg Config, nodes []localcluster.Node) error {
	for i := range nodes {
		d, err := faultfs.Mount(nodes[i].Dir)
		if err != nil {
			cfg.Log.Warn("no disks of our own: faults of disks are skipped", "error", err)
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

func (r *Rig) unmount() error {
	var errs []error
	for _, d := range r.Disks {
		errs = append(errs, d.Close())
	}
	return errors.Join(errs...)
}

// Size returns the number of nodes that the cluster is to have.
func (r *Rig) Size() int { return len(r.Endpoints()) }

// Spare is the place of a further node.
func (r *Rig) Spare() int { return r.Size() }

// Hosts returns the number of hosts of the network that nodes may have.
func (r *Rig) Hosts() int { return len(r.Nodes()) }

// Leader returns the node that says it leads, -1 when none that answers does.
func (r *Rig) Leader(ctx context.Context) int {
	for i := range r.Nodes() {
		if value, err := r.Metric(ctx, i, "hawser_leader"); err == nil && value == 1 {
			return i
		}
	}
	return -1
}

// Metric asks a node for one of its metrics.
func (r *Rig) Metric(ctx context.Context, i int, name string) (float64, error) {
	return runner.Metric(ctx, http.DefaultClient, r.Nodes()[i].HTTP, name)
}

// Running reports whether the newest process of a node has not ended.
func (r *Rig) Running(i int) bool { return r.Process(i).Running() }

// Start starts a node, unless its place is empty.
func (r *Rig) Start(i int) error {
	if r.roles.isAway(i) {
		return nil
	}
	var began faultfs.Counts
	if r.Disks != nil {
		began = r.Disks[i].Counts()
	}
	r.roles.change(i, func(p *place) { p.began, p.stops, p.stood, p.begun = began, 0, 0, append(p.begun, time.Now()) })
	return r.Cluster.Start(i)
}

// Revive starts every node that has ended, as a supervisor does, and none that
// refuses to run. An end that no fault explains is an error.
func (r *Rig) Revive() error {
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

// Explain returns an error if a node has ended by itself for another reason than
// that its disk had failed it, that its files were damaged, or that it was removed.
func (r *Rig) Explain(i int) error {
	p := r.Process(i)
	code := p.ExitCode()
	panicked := strings.Contains(p.Tail(maxTail), "panicked")
	switch {
	case panicked:
	case code == 0 && p.AskedToStop(), code == -1 && p.AskedToEnd(), r.Refuses(i):
		return nil
	case code == halt.Hung.ExitCode() && r.roles.get(i).stood > hungAfter: // with a write under way
		return nil
	case r.Disks != nil && explains(r.roles.get(i).began, r.Disks[i].Counts(), code):
		return nil
	}
	node := r.Nodes()[i]
	return &EndedError{Node: node.Name, Code: code, Reason: halt.Reason(code).String(), Panicked: panicked, Log: node.Log}
}

const (
	// maxTail is how much of the end of a log is looked at.
	maxTail = 64 << 10
	// hungAfter is a little less than the time after which a node gives up a write.
	hungAfter = 9 * time.Second
)

// explains reports whether a node ended with a code because of what its disk did wrong
// between two counts: one that is slow, or hangs, explains nothing but that it was given up.
func explains(began, ended faultfs.Counts, code int) bool {
	switch code {
	case halt.Log.ExitCode(), halt.Stable.ExitCode(), halt.Engine.ExitCode():
		return ended.SyncErrors > began.SyncErrors || ended.Refused > began.Refused
	case halt.Directory.ExitCode(): // it could not even note who uses it
		return ended.Refused > began.Refused
	case halt.Hung.ExitCode():
		return ended.SlowSyncs > began.SlowSyncs || ended.HungSyncs > began.HungSyncs
	}
	return false
}

// ShownError is a broken promise that the cluster has shown, and no client.
type ShownError = runner.ShownError

// EndedError is a node that has ended by itself, and no fault explains it.
type EndedError struct {
	Node     string
	Code     int
	Reason   string
	Panicked bool
	Log      string
}

// Error implements error.
func (e *EndedError) Error() string {
	s := fmt.Sprintf("node %s ended with code %d (%s)", e.Node, e.Code, e.Reason)
	if e.Panicked {
		s += ", by a panic"
	}
	return s + "; see its log, " + e.Log
}

// Kill ends the process of a node with SIGKILL and waits for its end, for which a
// sync that hangs must not be waited for. One that has ended by itself is explained: no
// other would ask.
func (r *Rig) Kill(i int) (err error) {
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

// Stuck reports whether a node cannot end by itself: its process stands still, or
// waits for its disk.
func (r *Rig) Stuck(i int) bool {
	return r.Paused(i) || r.Disks != nil && r.Disks[i].Hangs()
}

// Pause stops the process of a node, and returns once the system says that it
// stands still. It goes on when Resume was called as often. After an error it was not
// stopped by this call.
func (r *Rig) Pause(i int) error {
	p := r.Process(i)
	r.roles.change(i, func(at *place) {
		if at.stops++; at.stops == 1 {
			at.since = time.Now()
		}
	})
	err := Freeze(p)
	if err != nil {
		err = errors.Join(err, r.Resume(i))
	}
	return err
}

// stoodLong is for how long a process stands still at least that then knows little of the others.
const stoodLong = 2 * time.Second

// Begun returns when processes of a node have begun, or gone on after they had stood still for long.
func (r *Rig) Begun(i int) []time.Time { return slices.Clone(r.roles.get(i).begun) }

// Freeze stops a process, and returns once the system says that it stands still.
func Freeze(p *localcluster.Process) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	for range 100 {
		if isStopped(p.PID()) {
			return nil
		}
		time.Sleep(time.Millisecond)
	}
	return fmt.Errorf("process %d does not stop", p.PID())
}

// Paused reports whether a node's process stands still.
func (r *Rig) Paused(i int) bool { return isStopped(r.Process(i).PID()) }

// Resume ends a Pause. The process goes on if that was the last one.
func (r *Rig) Resume(i int) (err error) {
	r.roles.change(i, func(at *place) { // so that nobody stops it meanwhile
		if at.stops == 1 {
			if stood := time.Since(at.since); stood > stoodLong {
				at.begun = append(at.begun, time.Now())
			}
			at.stood = max(at.stood, time.Since(at.since))
		}
		if at.stops = max(at.stops-1, 0); at.stops == 0 {
			err = r.Process(i).Signal(syscall.SIGCONT)
		}
	})
	return err
}

func isStopped(pid int) bool {
	p, _ := procfs.FindProcess(pid)
	return p.State == "T"
}

// Close ends all nodes and removes the network, also when ctx has ended. A node that has
// ended for no reason that is known, before or now, is an error.
func (r *Rig) Close(ctx context.Context) error {
	var errs []error
	for _, d := range r.Disks {
		d.Set(faultfs.Faults{})
	}
	if r.Cluster != nil {
		errs = append(errs, r.stopAll(ctx))
	}
	errs = append(errs, r.closeStranger(context.WithoutCancel(ctx)), r.unmount())
	if r.Network != nil {
		errs = append(errs, r.Network.Close())
	}
	return errors.Join(errs...)
}

// stopAll ends all nodes, whatever keeps them, and explains the end of each.
func (r *Rig) stopAll(ctx context.Context) error {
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
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTime)
	defer cancel()
	errs = append(errs, r.StopAll(ctx))
	for _, i := range running {
		errs = append(errs, r.Explain(i))
	}
	return errors.Join(errs...)
}
