// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Package fleet runs a cluster and programs as real processes for the tests of the
// examples. A test can kill them as abruptly as a machine dies. All processes stop when
// the test ends.
package fleet

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/examples/internal/build"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// readyTime is the timeout for starting a cluster.
const readyTime = 2 * time.Minute

// endTime is the time that a program gets to exit at the end of a test.
const endTime = 5 * time.Second

// Fleet is a running cluster. Call its methods only from the test's goroutine.
type Fleet struct {
	t testing.TB
	// Hawser is the path of the hawser executable.
	Hawser string
	// Endpoints lists the nodes' addresses for clients, separated by commas.
	Endpoints string
	// URLs are the nodes' HTTP addresses, separated by commas.
	URLs string
	// Nodes controls the node processes, so that a test can kill and restart them.
	Nodes *localcluster.Cluster
}

// Start builds ./cmd/hawser and starts the given number of nodes.
func Start(t testing.TB, nodes int) *Fleet {
	t.Helper()
	return StartBuilt(t, build.Program(t, "github.com/hawserdb/hawser/cmd/hawser"), nodes)
}

// StartBuilt is like Start, but uses an existing binary.
func StartBuilt(t testing.TB, hawser string, nodes int) *Fleet {
	t.Helper()
	dir := t.TempDir()
	f := &Fleet{t: t, Hawser: hawser}
	secret := filepath.Join(dir, "secret")
	if out, err := exec.CommandContext(t.Context(), f.Hawser, "secret", "generate", "-f", secret).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	plan, err := localcluster.PlanFree(dir, nodes)
	if err != nil {
		t.Fatal(err)
	}
	cluster := localcluster.NewCluster(localcluster.Config{Path: f.Hawser, Nodes: plan, SecretFile: secret})
	t.Cleanup(func() {
		for i := range plan {
			if p := cluster.Process(i); p != nil && t.Failed() {
				t.Logf("end of the log of %s:\n%s", plan[i].Name, p.Tail(2000))
			}
		}
		if err := cluster.KillAll(); err != nil {
			t.Error(err)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), readyTime)
	defer cancel()
	if err := cluster.StartAll(); err != nil {
		t.Fatal(err)
	}
	if err := cluster.ReadyAll(ctx); err != nil {
		t.Fatal(err)
	}
	f.Endpoints = strings.Join(cluster.Endpoints(), ",")
	urls := make([]string, len(plan))
	for i, node := range plan {
		urls[i] = "http://" + node.HTTP
	}
	f.URLs, f.Nodes = strings.Join(urls, ","), cluster
	if aged.Applies(t) {
		aged.Begin(t, f.Client())
	}
	return f
}

// Client returns a client of the cluster.
func (f *Fleet) Client() *client.Client {
	f.t.Helper()
	c, err := client.Dial(client.Config{Endpoints: strings.Split(f.Endpoints, ",")})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = c.Close() })
	return c
}

// Env returns the environment for a program that uses the cluster: the test's environment plus
// more.
func (f *Fleet) Env(more ...string) []string {
	return append(append(os.Environ(), "HAWSER_ENDPOINTS="+f.Endpoints, "HAWSER_URL="+f.URLs), more...)
}

// Process is a program that was started.
type Process struct {
	Cmd *exec.Cmd
	// Done is closed when the process has exited.
	Done <-chan struct{}

	mu     sync.Mutex
	output strings.Builder // guarded by mu
}

// Run starts a program with Fleet.Env.
func (f *Fleet) Run(env []string, program string, args ...string) *Process {
	f.t.Helper()
	done := make(chan struct{})
	p := &Process{Cmd: exec.Command(program, args...), Done: done}
	p.Cmd.Env, p.Cmd.Stdout, p.Cmd.Stderr = f.Env(env...), p, p
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.Cmd.WaitDelay = time.Second // the process's children may keep its output open
	if err := p.Cmd.Start(); err != nil {
		f.t.Fatal(err)
	}
	go func() {
		defer close(done)
		_ = p.Cmd.Wait() // ignore the error, because tests usually kill the process
	}()
	f.t.Cleanup(func() {
		_ = p.Cmd.Process.Signal(os.Interrupt) // lets the process stop the children that it supervises
		select {
		case <-p.Done:
		case <-time.After(endTime):
		}
		p.Kill()
	})
	return p
}

// Write collects the output of the process.
func (p *Process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.Write(b)
}

// Output returns the process's output so far.
func (p *Process) Output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.String()
}

// Kill kills the process and its children with SIGKILL, and waits for its end.
func (p *Process) Kill() {
	_ = syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGKILL) // the process may already have exited
	<-p.Done
}

// Child returns the PID of the child whose last argument is argument, or 0 if there is none.
func (p *Process) Child(argument string) int {
	for child := range procfs.Processes() {
		if words := procfs.Arguments(child.ID); child.Parent == p.Cmd.Process.Pid && len(words) > 0 && words[len(words)-1] == argument {
			return child.ID
		}
	}
	return 0
}
