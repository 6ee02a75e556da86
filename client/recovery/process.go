// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/internal/shed"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/proc/procgroup"
)

// The environment variables that a supervised process receives.
const (
	// EnvAgent holds the agent's name. EnvInstance holds the name that the process must use as
	// client.Config.Instance, so that the supervisor can recognize its claims and saves.
	EnvAgent    = "HAWSER_AGENT"
	EnvInstance = "HAWSER_INSTANCE"
	// EnvBuild holds the name of the process's build.
	EnvBuild = "HAWSER_BUILD"
	// EnvShed holds the number of requests to shed load. Pools of package agent and registered
	// instances apply it automatically.
	EnvShed = shed.Variable
)

// Build is one version of an agent's program.
type Build struct {
	Name string
	// Command is the program and its arguments. Env is added to the environment of this process.
	Command []string
	Env     []string
}

// Process describes a local program that runs an agent. When the program exits, for any reason, all
// processes that remain in its process group are killed.
type Process struct {
	// Agent is the agent's name, and Client is connected to its cluster. Both are required.
	Agent  string
	Client *client.Client
	// Builds lists the builds, newest first. The older builds are the targets of a redeploy.
	// Required.
	Builds []Build
	// Grace is the time that the process gets to exit after it is asked to. If zero, it is 5 s.
	Grace time.Duration
	// ReadyAfter is the uptime after which a process counts as ready even if it still waits for an
	// agent that another instance owns. A later exit does not count as a failed start. If zero, it
	// is 5 s.
	ReadyAfter time.Duration
	// HealthURL, if set, is probed every second once the process is ready. See [health.Monitor] and
	// [agent.HealthHandler]. A 503 response counts as a failing check, and so do three consecutive
	// probes that get no response within 5 s. A process with a failing check counts as stuck. If
	// the check's name starts with "memory", the process counts as short of memory instead.
	HealthURL string
	// Output, if not nil, receives the process's output. Its Write method is never called
	// concurrently.
	Output io.Writer

	// files is the root of the kernel's file systems. If empty, "/" is used.
	files procfs.Files
}

// Child is a running or exited process. It is the [Subject] of a supervisor.
type Child struct {
	Process

	changed chan struct{}
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
	// refused holds the agent states that the supervised program has rejected since its last save.
	refused Refused
	// supervisorID identifies this supervisor to its processes. It is "" if unavailable.
	supervisorID string

	mu    sync.Mutex
	build int
	shed  int
	// failed counts the consecutive starts of this build that have not become ready, including the
	// current one.
	failed int
	run    *run // the newest run
}

// StartProcess starts the newest build. The process outlives ctx, and Close stops it. On Linux,
// StartProcess first stops any processes that a killed supervisor of the agent left on this
// machine.
func StartProcess(ctx context.Context, p Process) (*Child, error) {
	if p.Agent == "" || p.Client == nil || len(p.Builds) == 0 || len(p.Builds[0].Command) == 0 {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "start process", Key: p.Agent, Msg: "Agent, Client and a build with a command are required"}
	}
	p.Grace = cmp.Or(p.Grace, 5*time.Second)
	p.ReadyAfter = cmp.Or(p.ReadyAfter, 5*time.Second)
	p.files = cmp.Or(p.files, "/")
	if _, isFile := p.Output.(*os.File); p.Output != nil && !isFile { // a file needs no lock, because it is safe for concurrent writes
		p.Output = &lockedWriter{to: p.Output}
	}
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c := &Child{Process: p, changed: make(chan struct{}, 1), cancel: cancel, run: notStarted()}
	c.tasks.Go(func() { c.watch(watching) })
	c.tasks.Go(func() { c.pollMemory(watching) })
	if p.HealthURL != "" {
		c.tasks.Go(func() { c.probe(watching) })
	}
	c.takeOver(ctx)
	if err := c.start(); err != nil { //nolint:contextcheck // the release of a dead process's claims must continue after ctx ends
		return nil, errors.Join(err, c.Close()) //nolint:contextcheck // the release of a dead process's claims must continue after ctx ends
	}
	return c, nil
}

// Changed implements [Subject].
func (c *Child) Changed() <-chan struct{} { return c.changed }

func (c *Child) signal() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// watch records the process's claims and saves of its agent until ctx ends.
func (c *Child) watch(ctx context.Context) {
	var cursor hawser.Cursor
	for ctx.Err() == nil {
		for batch, err := range c.Client.Watch(ctx, client.Name(c.Agent), client.After(cursor), client.Kinds(hawser.EventVersionSaved, hawser.EventClaimGranted)) {
			if err != nil {
				cursor = hawser.Cursor{} // resume from now; missed events do not indicate a failure
				break
			}
			cursor = batch.Cursor
			for i := range batch.Events {
				c.noteProgress(&batch.Events[i])
			}
		}
		async.Sleep(ctx, observeInterval)
	}
}

func (c *Child) noteProgress(e *hawser.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Instance != c.run.instance {
		return
	}
	if c.run.ready, c.failed = true, 0; e.Kind == hawser.EventVersionSaved {
		c.run.saved = true
		c.refused.forget()
	}
	c.signal()
}

// Observe implements [Subject].
func (c *Child) Observe(context.Context) (Evidence, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.run
	e := Evidence{Instance: r.instance, Exit: r.exit, FailedStarts: c.failed, Ready: r.ready, Well: r.saved}
	if r.exit == nil {
		e.Unhealthy, e.ShortOfMemory = slices.Clone(r.unhealthy), r.memory.shortage()
		e.Ready = e.Ready || time.Since(r.began) > c.ReadyAfter
	}
	return e, nil
}

// Act implements [Subject].
func (c *Child) Act(ctx context.Context, action Action, _ agent.Decision) error {
	c.end(ctx)
	switch action {
	case Stop:
		return nil
	case RollBack:
		waited, err := c.awaitOthers(ctx)
		if err == nil && !waited { // skip the rollback after waiting for another instance, which may have saved a new state
			err = c.refused.RollBack(ctx, c.Client.Agent(c.Agent), client.Force())
		}
		if err != nil {
			return err
		}
	case Redeploy:
		c.redeploy()
	case Shed:
		c.mu.Lock()
		c.shed++
		c.mu.Unlock()
	case Restart, HandOver:
	}
	return c.start() //nolint:contextcheck // the release of a dead process's claims must continue after ctx ends
}

// awaitOthers waits until no other process owns the agent, and reports whether it had to wait. The
// state must not be rolled back under another owner, because that owner has either accepted the
// state that this program rejected or saved a new state.
func (c *Child) awaitOthers(ctx context.Context) (waited bool, err error) {
	c.mu.Lock()
	instance := c.run.instance
	c.mu.Unlock()
	for holding, err := range c.Client.Agent(c.Agent).Observe(ctx) {
		if err != nil {
			return waited, err
		}
		if !slices.ContainsFunc(holding.Holders, func(h hawser.Holder) bool { return !belongsTo(h.Instance, instance) }) {
			break
		}
		waited = true
	}
	return waited, nil
}

// redeploy switches to the previous build, if there is one.
func (c *Child) redeploy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed = 0; c.build < len(c.Builds)-1 {
		c.build++
	}
}

// Close stops the process and the goroutines that watch it.
func (c *Child) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), c.Grace)
	defer cancel()
	c.end(ctx)
	c.cancel()
	c.tasks.Wait()
	return nil
}

// PID returns the process ID of the most recently started process.
func (c *Child) PID() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.run.process == nil {
		return 0
	}
	return c.run.process.Pid
}

// Build returns the name of the build that was started last.
func (c *Child) Build() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Builds[c.build].Name
}

// run is one execution of the program. Child.mu guards all fields except instance, process, began
// and ended, which never change.
type run struct {
	instance string
	process  *os.Process // nil if the start failed
	began    time.Time
	ended    chan struct{} // closed when the process has exited

	ready, saved bool
	// unhealthy lists the problems that the process reports.
	unhealthy []string
	memory    memorySample
	// stopRequested is true if the supervisor terminated or killed the process.
	stopRequested bool
	exit          *Exit
}

// notStarted returns a placeholder for a process that has not been started, or could not be. The
// placeholder counts as already exited.
func notStarted() *run {
	r := &run{began: time.Now(), ended: make(chan struct{})}
	close(r.ended)
	return r
}

// newInstance returns a unique instance name.
func newInstance() string {
	nonce := hawser.NewNonce()
	host, err := os.Hostname()
	if err != nil {
		host = "host"
	}
	return host + "-" + hex.EncodeToString(nonce[:6])
}

// start starts a process of the current build.
func (c *Child) start() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	instance, last := newInstance(), &tail{}
	cmd := c.commandLocked(instance, last)
	c.failed++ // count the start as failed until the process becomes ready
	if err := cmd.Start(); err != nil {
		c.run = notStarted()
		c.run.instance, c.run.exit = instance, &Exit{Code: -1, Tail: err.Error()}
		return fmt.Errorf("start build %q of agent %q: %w", c.Builds[c.build].Name, c.Agent, err)
	}
	r := &run{instance: instance, process: cmd.Process, began: time.Now(), ended: make(chan struct{})}
	r.memory.update(c.files, r.process.Pid)
	c.run = r
	c.tasks.Go(func() {
		defer close(r.ended)
		_ = cmd.Wait()                    // ProcessState has the result
		procgroup.Group(r.process).Kill() // leftover children must not run alongside the next process
		exit := exitOf(cmd.ProcessState)
		exit.Tail, exit.Uptime = last.String(), time.Since(r.began)
		c.noteEnd(r, exit)
		c.releaseDead(context.Background(), r.instance)
	})
	return nil
}

func (c *Child) commandLocked(instance string, last *tail) *exec.Cmd {
	b := c.Builds[c.build]
	cmd := exec.Command(b.Command[0], b.Command[1:]...)
	cmd.Env = append(slices.Concat(cmd.Environ(), b.Env),
		envSupervisor+"="+c.supervisorID, EnvAgent+"="+c.Agent, EnvInstance+"="+instance, EnvBuild+"="+b.Name, EnvShed+"="+strconv.Itoa(c.shed))
	cmd.SysProcAttr = procgroup.Attr() // only the supervisor may end the process, not the terminal
	cmd.Stdout, cmd.Stderr = c.Output, last
	if c.Output != nil {
		cmd.Stderr = io.MultiWriter(c.Output, last)
	}
	// Leftover children may keep the output pipes open.
	cmd.WaitDelay = time.Second
	return cmd
}

func (c *Child) noteEnd(r *run, exit Exit) {
	defer c.signal()
	c.mu.Lock()
	defer c.mu.Unlock()
	if exit.Signal == "killed" && !r.stopRequested && r.memory.hasKilled() {
		exit.Tail += killedForMemory
	}
	if r.exit = &exit; exit.Uptime > c.ReadyAfter {
		r.ready, c.failed = true, 0
	}
}

// releaseDead releases the claims of a process that has exited.
func (c *Child) releaseDead(ctx context.Context, instance string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	_, _ = c.Client.Agent(c.Agent).ReleaseDead(ctx, instance) // if this call fails, the claims expire after their TTL
}

// end stops the process if it is running, and waits for it to exit. It kills the process if a
// graceful stop takes too long.
func (c *Child) end(ctx context.Context) {
	c.mu.Lock()
	r := c.run
	r.stopRequested = r.stopRequested || r.exit == nil
	c.mu.Unlock()
	select {
	case <-r.ended:
		return
	default:
	}
	terminate(procgroup.Group(r.process))
	timer := time.NewTimer(c.Grace)
	defer timer.Stop()
	select {
	case <-r.ended:
		return
	case <-timer.C:
	case <-ctx.Done():
	}
	procgroup.Group(r.process).Kill()
	<-r.ended
}

// terminate asks t to exit, even if t is stopped.
func terminate(t procgroup.Target) {
	t.Terminate()
	t.Continue()
}

func exitOf(s *os.ProcessState) Exit {
	if w, ok := s.Sys().(syscall.WaitStatus); ok && w.Signaled() {
		return Exit{Code: -1, Signal: w.Signal().String()}
	}
	return Exit{Code: s.ExitCode()}
}
