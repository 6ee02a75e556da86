// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package benchload contains the saves and restores that "hawser bench" and the trials measure.
package benchload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

const (
	// WarmUp is an unmeasured period that covers connection setup, cache fills and the first
	// version of every agent.
	WarmUp = time.Second
	// clientsPerConnection is the number of goroutines that share one client, and thus one
	// connection to each node.
	clientsPerConnection = 64
)

// ConnectionsFor returns the number of connections for the given number of clients.
func ConnectionsFor(clients int) int {
	return (clients + clientsPerConnection - 1) / clientsPerConnection
}

// Names returns the names of n agents or locks that no earlier run has used.
func Names(n int) (prefix string, names []string) {
	nonce := hawser.NewNonce()
	prefix = fmt.Sprintf("bench/%x", nonce[:4])
	for i := range n {
		names = append(names, fmt.Sprintf("%s/%d", prefix, i))
	}
	return prefix, names
}

// Workers are the clients of a benchmark. Each worker has its own agents, and a buffer for its states.
type Workers []struct {
	Agents []*client.Agent
	State  []byte
}

// NewWorkers creates one worker per client, with states of size bytes. It gives each worker a
// share of the connections and of a set of new agents.
func NewWorkers(conns []*client.Client, clients, agents, size int) Workers {
	w := make(Workers, clients)
	for i := range w {
		w[i].State = make([]byte, size)
	}
	_, names := Names(agents)
	for a, name := range names {
		i := a % len(w)
		w[i].Agents = append(w[i].Agents, conns[i%len(conns)].Agent(name))
	}
	return w
}

// Save is a loadgen.Call. It saves a random state, which is sent in full because no delta can
// shorten it.
func (w Workers) Save(ctx context.Context, i, n int) error {
	state := w[i].State
	for at := 0; at < len(state); at += 8 {
		x := rand.Uint64()
		for j := at; j < min(at+8, len(state)); j++ {
			state[j], x = byte(x), x>>8
		}
	}
	_, err := w[i].Agents[n%len(w[i].Agents)].Save(ctx, state)
	return err
}

// SaveEach saves one version of each agent of worker i.
func (w Workers) SaveEach(ctx context.Context, i int) error {
	for n := range w[i].Agents {
		if err := w.Save(ctx, i, n); err != nil {
			return err
		}
	}
	return nil
}

// Restore implements loadgen.Call. It restores one of the agents of worker i, in round-robin
// order.
func (w Workers) Restore(ctx context.Context, i, n int) error {
	_, err := w[i].Agents[n%len(w[i].Agents)].Restore(ctx)
	return err
}
