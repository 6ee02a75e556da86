// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/loadgen"
)

const (
	// probeInterval is the time between the starts of two writes, and thus the resolution of a gap.
	probeInterval = 10 * time.Millisecond
	probeTimeout  = 5 * time.Second
	// steadyWrites is the number of acknowledged writes that show that a cluster works.
	steadyWrites = 50
	// longestHeartbeat is the longest default heartbeat interval among the systems.
	longestHeartbeat = time.Second
)

// elector is a [store] that replaces a failed leader by itself. A node is an index into its processes.
type elector interface {
	store
	leader(ctx context.Context) (node int, err error)
	// connectTo makes the clients use the given nodes.
	connectTo(ctx context.Context, nodes ...int) error
}

// connectToLeader spares the clients' calls the detour through a follower.
func connectToLeader(ctx context.Context, e elector) error {
	return retry(ctx, "connect to the leader", func(ctx context.Context) error {
		leader, err := e.leader(ctx)
		if err != nil {
			return err
		}
		return e.connectTo(ctx, leader)
	})
}

var errNoLeader = errors.New("the cluster has no leader")

// leaderAmong returns the index of the leader's name or address.
func leaderAmong(all []string, leader string) (int, error) {
	if node := slices.Index(all, leader); node >= 0 {
		return node, nil
	}
	return 0, errNoLeader
}

// pick returns the addresses of the given nodes.
func pick(addresses []string, nodes []int) (picked []string) {
	for _, node := range nodes {
		picked = append(picked, addresses[node])
	}
	return picked
}

// measureFailover sends a signal to the leader, and measures the longest time without an
// acknowledged write. It leaves the cluster with two nodes.
func measureFailover(ctx context.Context, st store, fault syscall.Signal) (result, error) {
	e, ok := st.(elector)
	if !ok {
		return result{}, errUnsupported
	}
	leader, err := e.leader(ctx)
	if err != nil {
		return result{}, err
	}
	if err := e.connectTo(ctx, (leader+1)%nodes, (leader+2)%nodes); err != nil {
		return result{}, err
	}
	process := e.processes()[leader]
	p := &prober{store: e}
	err = p.run(ctx, func() error {
		if now, err := e.leader(ctx); err != nil || now != leader {
			return errors.Join(errors.New("cannot confirm the leader before the fault; use an idle machine"), err)
		}
		return process.Signal(fault)
	})
	if err := errors.Join(err, process.Kill()); err != nil { // a frozen node cannot stop by itself
		return result{}, err
	}
	return result{Calls: uint64(len(p.acks)), GapMs: loadgen.Millis(p.longestGap())}, p.check(ctx)
}

// prober begins writes at a fixed rate, each to a new agent. No write waits for an earlier write,
// so the gap does not depend on a client's timeout.
type prober struct {
	store   store
	faultAt time.Time

	mu   sync.Mutex
	acks []ack // in the order of their times
}

// ack records an acknowledged write, whose state is the name of its agent.
type ack struct {
	agent     string
	begun, at time.Time
}

// run writes until the cluster works, calls fault, and writes until the cluster works again.
func (p *prober) run(ctx context.Context, fault func() error) error {
	var writes sync.WaitGroup
	defer writes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	writes.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			writes.Go(func() { p.write(ctx, fmt.Sprint("probes/", n)) })
			time.Sleep(probeInterval)
		}
	})
	if err := p.awaitWrites(ctx, time.Now()); err != nil {
		return err
	}
	time.Sleep(rand.N(longestHeartbeat)) // the fault must not be in step with the heartbeats
	if err := fault(); err != nil {
		return err
	}
	p.faultAt = time.Now()
	return p.awaitWrites(ctx, p.faultAt)
}

func (p *prober) write(ctx context.Context, agent string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	begun := time.Now()
	if p.store.save(ctx, 0, agent, []byte(agent)) != nil {
		return // writes may fail during an election
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acks = append(p.acks, ack{agent: agent, begun: begun, at: time.Now()})
}

// awaitWrites waits for the acknowledgement of steadyWrites writes that began after the given time.
func (p *prober) awaitWrites(ctx context.Context, after time.Time) error {
	return retry(ctx, "the cluster does not accept writes", func(context.Context) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		count := 0
		for _, a := range p.acks {
			if a.begun.After(after) {
				count++
			}
		}
		if count < steadyWrites {
			return fmt.Errorf("%d of %d were acknowledged", count, steadyWrites)
		}
		return nil
	})
}

// longestGap returns the longest time between two acknowledgements that ended after the fault.
func (p *prober) longestGap() (gap time.Duration) {
	for i := 1; i < len(p.acks); i++ {
		if p.acks[i].at.After(p.faultAt) {
			gap = max(gap, p.acks[i].at.Sub(p.acks[i-1].at))
		}
	}
	return gap
}

// check verifies that the remaining nodes have every acknowledged write. It reads concurrently, because
// each read takes a round trip.
func (p *prober) check(ctx context.Context) error {
	for batch := range slices.Chunk(p.acks, steadyWrites) {
		errs := make([]error, len(batch))
		var reads sync.WaitGroup
		for i, a := range batch {
			reads.Go(func() {
				errs[i] = retry(ctx, "read an acknowledged write", func(ctx context.Context) error {
					return checkState(ctx, p.store, 0, a.agent, []byte(a.agent))
				})
			})
		}
		reads.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}
