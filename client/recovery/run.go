// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/hawserdb/hawser"
)

// run is a process from its start to its end. It is guarded by the Child's lock, but for what
// never changes: instance, process, began and ended.
type run struct {
	instance string
	process  *os.Process // nil for one that could not be started
	began    time.Time
	ended    chan struct{} // closed when it has

	ready, saved bool
	// unhealthy is what it says is wrong with it.
	unhealthy []string
	memory    appetite
	// told: it was told to end, or killed, by its supervisor.
	told bool
	exit *Exit
}

// notStarted returns a run that is over.
func notStarted() *run {
	r := &run{began: time.Now(), ended: make(chan struct{})}
	close(r.ended)
	return r
}

// newInstance returns a name that no other process has.
func newInstance() string {
	nonce := hawser.NewNonce()
	host, err := os.Hostname()
	if err != nil {
		host = "host"
	}
	return host + "-" + hex.EncodeToString(nonce[:6])
}

// start starts a process of the present build.
func (c *Child) start() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	instance, last := newInstance(), &tail{}
	cmd := c.commandLocked(instance, last)
	c.failed++ // until it is ready
	if err := cmd.Start(); err != nil {
		c.run = notStarted()
		c.run.instance, c.run.exit = instance, &Exit{Code: -1, Tail: err.Error()}
		return fmt.Errorf("start build %q of agent %q: %w", c.Builds[c.build].Name, c.Agent, err)
	}
	r := &run{instance: instance, process: cmd.Process, began: time.Now(), ended: make(chan struct{})}
	r.memory.look(c.files, r.process.Pid)
	c.run = r
	c.tasks.Go(func() {
		defer close(r.ended)
		_ = cmd.Wait()  // the state says it
		kill(r.process) // what it has left behind must not work beside the next one
		exit := exitOf(cmd.ProcessState)
		exit.Tail, exit.Uptime = last.String(), time.Since(r.began)
		c.noteEnd(r, exit)
		c.bury(context.Background(), r.instance)
	})
	return nil
}

func (c *Child) commandLocked(instance string, last *tail) *exec.Cmd {
	b := c.Builds[c.build]
	cmd := exec.Command(b.Command[0], b.Command[1:]...)
	cmd.Env = append(slices.Concat(cmd.Environ(), b.Env),
		envSupervisor+"="+c.guardian, EnvAgent+"="+c.Agent, EnvInstance+"="+instance, EnvBuild+"="+b.Name, EnvShed+"="+strconv.Itoa(c.shed))
	cmd.SysProcAttr = ownGroup()
	cmd.Stdout, cmd.Stderr = c.Output, last
	if c.Output != nil {
		cmd.Stderr = io.MultiWriter(c.Output, last)
	}
	// What it leaves behind may hold its output open.
	cmd.WaitDelay = time.Second
	return cmd
}

func (c *Child) noteEnd(r *run, exit Exit) {
	defer c.signal()
	c.mu.Lock()
	defer c.mu.Unlock()
	if exit.Signal == "killed" && !r.told && r.memory.hasKilled() {
		exit.Tail += killedForMemory
	}
	if r.exit = &exit; exit.Uptime > c.ReadyAfter {
		r.ready, c.failed = true, 0
	}
}

// bury gives back what a process held that has ended.
func (c *Child) bury(ctx context.Context, instance string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTime)
	defer cancel()
	_, _ = c.Client.Agent(c.Agent).ReleaseDead(ctx, instance) // else it ends with its time to live
}

// end ends the process if it runs, in order at first, and waits for its end.
func (c *Child) end(ctx context.Context) {
	c.mu.Lock()
	r := c.run
	r.told = r.told || r.exit == nil
	c.mu.Unlock()
	select {
	case <-r.ended:
		return
	default:
	}
	terminate(r.process)
	timer := time.NewTimer(c.Grace)
	defer timer.Stop()
	select {
	case <-r.ended:
		return
	case <-timer.C:
	case <-ctx.Done():
	}
	kill(r.process)
	<-r.ended
}
