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
	memory    appetite
	// stopRequested is true if the supervisor terminated or killed the process.
	told bool
	exit *Exit
}

// notStarted returns a run that has already ended.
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
	c.failed++ // reset when the process becomes ready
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
		_ = cmd.Wait()  // ProcessState has the result
		kill(r.process) // leftover children must not run alongside the next process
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
	// Leftover children may keep the output pipes open.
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

// releaseDead releases the claims of a process that has exited.
func (c *Child) bury(ctx context.Context, instance string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTime)
	defer cancel()
	_, _ = c.Client.Agent(c.Agent).ReleaseDead(ctx, instance) // otherwise they expire after their TTL
}

// end stops the process if it is running, and waits for it to exit. It kills the process if a
// graceful stop takes too long.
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
