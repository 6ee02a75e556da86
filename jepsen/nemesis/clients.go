// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/clientproc"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// anyClientProcess returns a random client process that is running.
func anyClientProcess(r *testcluster.Cluster, rng *rand.Rand) (*clientproc.Group, error) {
	for _, i := range rng.Perm(len(r.ClientProcesses)) {
		if r.ClientProcesses[i].Running() {
			return r.ClientProcesses[i], nil
		}
	}
	return nil, errors.New("no client runs in a separate process")
}

// killClient kills a client process with SIGKILL. Healing starts a new one.
func killClient() Fault {
	return Fault{Name: "kill-client", Clients: true, Inject: func(_ context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		c, err := anyClientProcess(r, rng)
		if err != nil {
			return notInjected("%w", err)
		}
		process := c.Process()
		if err := c.Kill(); err != nil {
			return ActiveFault{}, err
		}
		proof := evidence(func() bool { return process != c.Process() }, "the process was not replaced")
		return ActiveFault{What: fmt.Sprintf("kill -9 of the clients %s", c.Name), Heal: func(context.Context) error { return c.Start() }, Proof: proof}, nil
	}}
}

// pauseClient stops a client process with SIGSTOP.
func pauseClient() Fault {
	return Fault{Name: "pause-client", Clients: true, Inject: func(_ context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error) {
		c, err := anyClientProcess(r, rng)
		if err != nil {
			return notInjected("%w", err)
		}
		return freeze(c.Process(), "the clients "+c.Name)
	}}
}

// pauseResource stops the process of the guarded resource with SIGSTOP. Meanwhile, writes wait in
// its sockets. By the time the resource checks a write, the writer has given up and may have lost
// the lock.
func pauseResource() Fault {
	return Fault{Name: "pause-judge", Inject: func(_ context.Context, r *testcluster.Cluster, _ *rand.Rand) (ActiveFault, error) {
		if r.Resource == nil {
			return notInjected("no fenced resource is running")
		}
		return freeze(r.Resource.Process(), "the resource that locks guard")
	}}
}

// freeze stops a process with SIGSTOP. The result has no Proof function, because Freeze already
// waits until the process has stopped.
func freeze(p *localcluster.Process, name string) (ActiveFault, error) {
	return ActiveFault{What: "SIGSTOP of " + name, Heal: func(context.Context) error { return p.Signal(syscall.SIGCONT) }}, testcluster.Freeze(p)
}
