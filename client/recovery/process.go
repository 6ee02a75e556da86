// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/internal/shed"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// What a process that runs an agent finds in its environment.
const (
	// EnvAgent is the agent's name, EnvInstance what the process must give as
	// client.Config.Instance: by that it is known what it owns and saves.
	EnvAgent    = "HAWSER_AGENT"
	EnvInstance = "HAWSER_INSTANCE"
	// EnvBuild is the name of its build.
	EnvBuild = "HAWSER_BUILD"
	// EnvShed is how often it was told to do less. Pools of package agent and registered
	// instances heed that by themselves.
	EnvShed = shed.Variable
)

// Build is one version of an agent's program.
type Build struct {
	Name string
	// Command is the program and its arguments, Env what its environment has beside
	// that of this process.
	Command []string
	Env     []string
}

// Process is a program of this machine that runs an agent. What it has started, and left
// in its process group, is killed when it has ended, however it did.
type Process struct {
	// Agent is its name, Client where it is. Required.
	Agent  string
	Client *client.Client
	// Builds are the newest first; the others are what it is put back to. Required.
	Builds []Build
	// Grace is how long it may take to end when it is told to; 0 is 5 s.
	Grace time.Duration
	// ReadyAfter is when one counts as ready that waits for the agent, owned by
	// another instance; 0 is 5 s. One that ends later than that has not failed to start.
	ReadyAfter time.Duration
	// HealthURL is asked every second once the process is ready: see [health.Monitor] and
	// [agent.HealthHandler]. An answer of 503 is a failing check, which counts as stuck, or
	// as short of memory if it is called so; three times none in 5 s is one, too. Empty:
	// nothing is asked.
	HealthURL string
	// Output takes what it writes, one piece at a time; nil nothing.
	Output io.Writer

	// files are those of the kernel; "" is where they are.
	files procfs.Files
}

// Child is a process that runs, or has ended. It is the [Subject] of a supervisor.
type Child struct {
	Process

	changed chan struct{}
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
	// refused are the states that the program could not go on with since it saved last.
	refused Refused
	// guardian names this supervisor to the processes, "" if it cannot be named.
	guardian string

	mu    sync.Mutex
	build int
	shed  int
	// failed counts the starts of this build in a row that have not come up, the present one
	// included.
	failed int
	run    *run // the newest one
}

// StartProcess starts the newest build. Close ends it, also after ctx has. On Linux it first
// ends what a supervisor of the agent has left behind that was killed on this machine.
func StartProcess(ctx context.Context, p Process) (*Child, error) {
	if p.Agent == "" || p.Client == nil || len(p.Builds) == 0 || len(p.Builds[0].Command) == 0 {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "start process", Key: p.Agent, Msg: "it needs an agent, a client, and a build with a command"}
	}
	p.Grace = cmp.Or(p.Grace, 5*time.Second)
	p.ReadyAfter = cmp.Or(p.ReadyAfter, 5*time.Second)
	p.files = cmp.Or(p.files, "/")
	if _, isFile := p.Output.(*os.File); p.Output != nil && !isFile { // files take care of themselves
		p.Output = &serial{to: p.Output}
	}
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c := &Child{Process: p, changed: make(chan struct{}, 1), cancel: cancel, run: notStarted()}
	c.tasks.Go(func() { c.watch(watching) })
	c.tasks.Go(func() { c.weigh(watching) })
	if p.HealthURL != "" {
		c.tasks.Go(func() { c.probe(watching) })
	}
	c.succeed(ctx)
	if err := c.start(); err != nil { //nolint:contextcheck // what is given back for a dead process outlives ctx
		return nil, errors.Join(err, c.Close()) //nolint:contextcheck // as above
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

// watch notes what the process does with its agent, until ctx ends.
func (c *Child) watch(ctx context.Context) {
	var cursor hawser.Cursor
	for ctx.Err() == nil {
		for batch, err := range c.Client.Watch(ctx, client.Name(c.Agent), client.After(cursor), client.Kinds(hawser.EventVersionSaved, hawser.EventClaimGranted)) {
			if err != nil {
				cursor = hawser.Cursor{} // from now on: what was missed is no sign of failure
				break
			}
			cursor = batch.Cursor
			for i := range batch.Events {
				c.noteProgress(&batch.Events[i])
			}
		}
		async.Sleep(ctx, observeEvery)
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
		if err == nil && !waited { // else there may be another state by now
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
	return c.start() //nolint:contextcheck // what is given back for a dead process outlives ctx
}

// awaitOthers waits until no other process owns the agent, and reports whether one has: it
// works with the state that this program has refused, or has made another one.
func (c *Child) awaitOthers(ctx context.Context) (waited bool, err error) {
	c.mu.Lock()
	instance := c.run.instance
	c.mu.Unlock()
	for holding, err := range c.Client.Agent(c.Agent).Observe(ctx) {
		if err != nil {
			return waited, err
		}
		if !slices.ContainsFunc(holding.Holders, func(h hawser.Holder) bool { return !isOf(h.Instance, instance) }) {
			break
		}
		waited = true
	}
	return waited, nil
}

// redeploy turns to the build before, if there is one.
func (c *Child) redeploy() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed = 0; c.build < len(c.Builds)-1 {
		c.build++
	}
}

// Close ends the process and what watches it.
func (c *Child) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), c.Grace)
	defer cancel()
	c.end(ctx)
	c.cancel()
	c.tasks.Wait()
	return nil
}

// PID returns the process id of the newest process.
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
