// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// store is a running system, as the load sees it. Client is the number of one of the load's
// clients, which makes one call at a time; agent is a name.
type store interface {
	// save returns when the state is as durable as the system makes it by default.
	save(ctx context.Context, client int, agent string, state []byte) error
	// load returns the size of the newest state. It must see every save that has returned.
	load(ctx context.Context, client int, agent string) (int, error)
	// saveBoth saves the states of two agents, or neither.
	saveBoth(ctx context.Context, client int, agents [2]string, state []byte) error
	processes() []*localcluster.Process
	version() string
	stop(ctx context.Context) error
}

// system is one of those that are compared.
type system struct {
	name, title string
	start       func(ctx context.Context, o options, dir string) (store, error)
}

func (s system) id() string { return s.name }

var allSystems = []system{
	{"hawser", "Hawser", startHawser},
	{"etcd", "etcd", startEtcd},
	{"nats", "NATS JetStream", startNATS},
	{"postgres", "PostgreSQL", startPostgres},
}

// peers are the programs that run as nodes of other systems, by their first argument.
var peers = map[string]func(args []string) error{"etcd-node": serveEtcd, "nats-node": serveNATS}

var (
	// errMissing is why a system cannot run on this machine.
	errMissing = errors.New("not installed")
	// errNone is that a system cannot do a work.
	errNone = errors.New("the system has nothing like it")
)

const (
	startTime = 2 * time.Minute
	stopTime  = 20 * time.Second
	// nodes of each system but PostgreSQL, which has a primary and a standby.
	nodes = 3
	// clientsPerConnection share a connection, as in "hawser bench".
	clientsPerConnection = 64
	// maxClients are those of the largest work.
	maxClients = 1024
	// maxState is more than any state of a history. Where the default limit is lower it is raised.
	maxState = 8 << 20
)

// nodeProcesses are the processes of a system's nodes.
type nodeProcesses []*localcluster.Process

func (n nodeProcesses) processes() []*localcluster.Process { return n }

// end ends them, also when ctx has ended. Nodes that hang are killed with what they started: they
// have been measured, and their data is removed.
func (n nodeProcesses) end(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTime)
	defer cancel()
	together(len(n), func(i int) {
		if n[i].Stop(ctx) != nil {
			_ = syscall.Kill(-n[i].PID(), syscall.SIGKILL) // fails if all have ended
		}
	})
}

// startPeer starts this program as a node of another system.
func startPeer(o options, dir, name string, args ...string) (*localcluster.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	line := append(append(o.tracer.begin(name), self), args...)
	return localcluster.Start(localcluster.Command{Path: line[0], Args: line[1:], Log: filepath.Join(dir, name+".log")})
}

// awaitStdin returns when the process that started this one wants it to end, or is gone.
func awaitStdin() {
	var b [1]byte
	for {
		if _, err := os.Stdin.Read(b[:]); err != nil {
			return
		}
	}
}

// until repeats try, as a system needs a moment after its start.
func until(ctx context.Context, what string, try func(ctx context.Context) error) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		once, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := try(once)
		cancel()
		if err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

// connection returns which of n connections a client uses.
func connection(client, n int) int { return client / clientsPerConnection % n }

// moduleVersion returns the version of a module that is built into this program.
func moduleVersion(path string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dep := range info.Deps {
			if dep.Path == path {
				return dep.Version
			}
		}
	}
	return ""
}
