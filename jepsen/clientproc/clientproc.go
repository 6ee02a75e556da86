// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package clientproc runs clients in separate processes, so that faults can pause and kill them.
//
// A client process is the harness's own executable with [Command] as its first argument. It reports
// each result on its standard output before the client continues, and it exits when its standard
// input closes.
package clientproc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Command is the argument that runs the executable as a client process.
const Command = "crew"

// Member is one client in a client process.
type Member struct {
	ID        int      `json:"id"`
	Workload  string   `json:"workload"`
	Endpoints []string `json:"know"` // the client's endpoints
}

// Task configures a client process.
type Task struct {
	Members []Member `json:"members"`
	Seed    uint64   `json:"seed"`
	// Site describes the cluster to the clients.
	Site workload.Site `json:"site"`

	// Begin is the start time of the run. The process numbers the unique values that it writes
	// starting at First+1.
	Begin time.Duration `json:"begin"`
	First int64         `json:"first"`
}

// Group manages one client process across restarts. It is safe for concurrent use.
type Group struct {
	// Name identifies the process in logs and reports.
	Name string

	task     Task
	log      string
	recorder *history.Recorder

	mu       sync.Mutex
	process  *localcluster.Process
	followed chan error
	starts   int
}

// valueStride is the size of the range of values reserved for each process. idStride is the offset added to
// client IDs at each restart.
const (
	valueStride = 1 << 32
	idStride    = 10_000
)

// New returns a client process for task, without starting it. Start sets the task's Begin and
// First.
func New(name, dir string, task Task, recorder *history.Recorder) *Group {
	return &Group{Name: name, task: task, log: filepath.Join(dir, name+".log"), recorder: recorder}
}

// Start starts the process unless it is running. After a restart, the clients have new IDs, because
// they are new clients.
func (c *Group) Start() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process.Running() {
		return nil
	}
	c.starts++
	task := c.task
	task.Begin, task.First = c.recorder.StartTime(), c.recorder.Next()*valueStride // unique among all groups
	task.Members = nil
	for _, m := range c.task.Members {
		m.ID += (c.starts - 1) * idStride
		task.Members = append(task.Members, m)
	}
	var err error
	c.process, c.followed, err = launch(Command, task, c.log, c.recorder)
	if err != nil {
		return fmt.Errorf("start the clients %s: %w", c.Name, err)
	}
	return nil
}

// launch runs the harness's own executable with task, and records the operations that it reports.
func launch(command string, task any, log string, recorder *history.Recorder) (*localcluster.Process, chan error, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	text, err := json.Marshal(task)
	if err != nil {
		return nil, nil, err
	}
	reader, writer := io.Pipe()
	p, err := localcluster.Start(localcluster.Command{Path: self, Args: []string{command, string(text)}, Log: log, Output: writer})
	if err != nil {
		return nil, nil, err
	}
	followed := make(chan error, 1)
	go func() {
		<-p.Done()
		_ = writer.Close() // never fails
	}()
	go func() {
		err := recorder.Follow(reader)
		_ = reader.Close() // unblocks the writer if Follow failed
		followed <- err
	}()
	return p, followed, nil
}

// Running reports whether the current process is running.
func (c *Group) Running() bool { return c.Process().Running() }

// Process returns the current process, or nil before the first Start.
func (c *Group) Process() *localcluster.Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.process
}

// Kill sends SIGKILL to the process, and waits until all the operations that it reported are
// recorded.
func (c *Group) Kill() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.process.Running() {
		return errors.New("the clients are not running")
	}
	err := c.process.Kill()
	return errors.Join(err, <-c.followed)
}

// Close stops the process gracefully. It returns an error if the process had already exited.
func (c *Group) Close(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process == nil {
		return nil
	}
	alone := !c.process.Running()
	err := errors.Join(c.process.Signal(syscall.SIGCONT), stop(ctx, c.process))
	if code := c.process.ExitCode(); err == nil && (code != 0 || alone) {
		err = fmt.Errorf("exited with code %d: %s", code, c.process.Tail(1000))
	}
	if !alone {
		err = errors.Join(err, <-c.followed)
	}
	if err != nil {
		return fmt.Errorf("the clients %s: %w", c.Name, err)
	}
	return nil
}
