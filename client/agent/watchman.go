// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/harmless"
	"github.com/hawserdb/hawser/internal/async"
)

// poolMonitor keeps a pool member running its share of the agents while its lease lasts. Only the
// loop in run accesses the mutable fields, except changed.
type watchman[S any] struct {
	*fleet[S]

	lease *client.Lease
	// changed signals a membership change. Its capacity is 1.
	changed chan struct{}
	tasks   sync.WaitGroup
	running map[string]*member
	// agents is the total number of agents in the pool.
	agents int
	// pause is the time until the next rebalance, and lastCleanup is the time of the last cleanup.
	pause  time.Duration
	tidied time.Time
}

// run manages the agents until ctx or the lease ends, and then waits for all of them to stop.
func (w *watchman[S]) run(ctx context.Context) error {
	working, cancel := context.WithCancel(ctx)
	defer w.tasks.Wait()
	defer w.stopAll()
	defer cancel() // leave the pool first, so that other members claim the released agents
	w.tasks.Go(func() { w.enrol(working) })
	w.tasks.Go(func() { w.listen(working) })
	for {
		err := w.look(ctx)
		if err == nil && time.Since(w.tidied) >= tidyEvery {
			err = w.tidy(ctx)
		}
		if err != nil && ctx.Err() == nil && w.lease.Err() == nil {
			if hopeless(err) {
				return err
			}
			w.Logger.Warn("pool: its members or agents cannot be looked at; what runs goes on", "prefix", w.Prefix, "error", err)
		}
		timer := time.NewTimer(w.pause)
		select {
		case <-timer.C:
		case <-w.changed:
			w.pause = lookSoon
		case <-w.lease.Done():
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil || w.lease.Err() != nil {
			return nil
		}
	}
}

// join holds the lock that identifies this process as a member, until ctx or the lease ends.
func (w *watchman[S]) enrol(ctx context.Context) {
	for ctx.Err() == nil && w.lease.Err() == nil {
		_, err := w.seats(ctx) // learns when the pool began
		var lock *client.Lock
		if err == nil {
			lock, err = w.client.Lock(harmless.Mark(ctx), w.seatName(), client.Under(w.lease))
		}
		if err != nil {
			if ctx.Err() == nil && w.lease.Err() == nil {
				w.Logger.Warn("pool: this process cannot be a member", "prefix", w.Prefix, "error", err)
			}
			async.Sleep(ctx, firstRetry)
			continue
		}
		select {
		case <-lock.Done():
		case <-ctx.Done():
			releasing, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
			_ = lock.Release(releasing) // otherwise the lock ends with the lease
			cancel()
		}
	}
}

// listen signals membership changes on w.changed.
func (w *watchman[S]) listen(ctx context.Context) {
	for ctx.Err() == nil {
		for _, err := range w.client.Watch(ctx, client.Prefix(w.roll()), client.Kinds(hawser.EventLockGranted, hawser.EventLockEnded)) {
			select {
			case w.changed <- struct{}{}:
			default:
			}
			if err != nil {
				break
			}
		}
		async.Sleep(ctx, firstRetry)
	}
}

// rebalance claims free agents until this member has its share, and stops any agents beyond its
// share.
func (w *watchman[S]) look(ctx context.Context) error {
	for name, m := range w.running {
		if isClosed(m.done) {
			delete(w.running, name)
		}
	}
	seats, err := w.seats(ctx)
	if err != nil {
		return err
	}
	for {
		room := w.part(seats) - len(w.running)
		claims, agents, err := w.lease.ClaimAny(ctx, w.Prefix, max(room, 0))
		if err != nil {
			return err
		}
		more := agents > w.agents
		w.agents = agents
		for _, claim := range claims {
			w.start(ctx, claim)
		}
		if w.part(seats) <= len(w.running) || len(claims) == 0 && !more {
			w.rest(len(claims) > 0 && room > 0, seats)
			break
		}
	}
	w.shrink(w.part(seats))
	return nil
}

// share returns the number of agents that this member should run.
func (w *watchman[S]) part(seats []seat) int { return parts(w.agents, seats)[w.client.Instance()] }

// setPause sets the time until the next rebalance. The pause is short while this member is below
// its share, and doubles each time that no agent is free.
func (w *watchman[S]) rest(found bool, seats []seat) {
	switch {
	case len(w.running) >= w.part(seats):
		w.pause = lookEvery
	case found:
		w.pause = lookSoon
	default:
		w.pause = min(2*w.pause, lookEvery)
	}
}

// start runs a claimed agent in a new goroutine.
func (w *watchman[S]) start(ctx context.Context, claim *client.Claim) {
	name := claim.Agent().ID().Name
	ctx, stop := context.WithCancel(ctx)
	m := &member{claim: claim, since: time.Now(), stop: stop, idle: make(chan struct{}), done: make(chan struct{})}
	before := w.running[name]
	w.running[name] = m
	w.tasks.Go(func() {
		if before != nil { // the agent was claimed again after its earlier claim ended
			before.stop()
			<-before.done
		}
		w.tend(ctx, m)
	})
}

// shrink stops agents until at most part remain.
func (w *watchman[S]) shrink(part int) {
	left := 0
	for _, m := range w.running {
		if !m.stopped {
			left++
		}
	}
	for _, m := range w.running {
		if left <= part {
			return
		}
		if !m.stopped {
			m.halt()
			left--
		}
	}
}

func (m *member) halt() {
	m.stopped = true
	m.stop()
}

// cleanup stops deleted agents, and releases finished agents that another process waits for.
func (w *watchman[S]) tidy(ctx context.Context) error {
	began := time.Now()
	exists, err := w.existing(ctx)
	if err != nil {
		return err
	}
	idle := false
	for name, m := range w.running {
		if !exists[name] && m.since.Before(began) {
			m.halt()
		}
		idle = idle || isClosed(m.idle)
	}
	w.tidied = began
	if !idle {
		return nil
	}
	for h, err := range w.client.Holdings(ctx, hawser.ResourceClaim, w.Prefix) {
		if err != nil {
			return err
		}
		if m := w.running[h.Resource.Name.Name]; m != nil && h.Waiting > 0 && isClosed(m.idle) {
			m.halt()
		}
	}
	return nil
}

// existing reports which agents have a version. The result covers at least the agents that this
// member runs. It queries only those, because the pool may be many times larger.
func (w *watchman[S]) existing(ctx context.Context) (map[string]bool, error) {
	exists := make(map[string]bool, len(w.running))
	for names := range slices.Chunk(slices.Collect(maps.Keys(w.running)), hawser.MaxPage) {
		ids := make([]hawser.AgentID, len(names))
		for i, name := range names {
			ids[i] = w.client.Agent(name).ID()
		}
		heads, _, err := w.client.Heads(ctx, ids)
		if errors.Is(err, hawser.ErrUnimplemented) { // a node of release 0.0.1
			return w.listed(ctx)
		}
		if err != nil {
			return nil, err
		}
		for i, name := range names {
			exists[name] = heads[i] != 0
		}
	}
	return exists, nil
}

// listed is like existing, but lists all agents of the pool.
func (w *watchman[S]) listed(ctx context.Context) (map[string]bool, error) {
	exists := map[string]bool{}
	for a, err := range w.client.Agents(ctx, w.Prefix) {
		if err != nil {
			return nil, err
		}
		exists[a.ID.Name] = a.Version != nil
	}
	return exists, nil
}

// stopAll stops all agents and waits for them.
func (w *watchman[S]) stopAll() {
	for _, m := range w.running {
		m.stop()
	}
	for _, m := range w.running {
		<-m.done
	}
}
