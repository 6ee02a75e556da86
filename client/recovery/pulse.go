// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// pulseEvery is how often the store is asked about a process, which itself reports
	// every second; pulseTime bounds it.
	pulseEvery = time.Second
	pulseTime  = 2 * time.Second
	// silence is how old a report may be: of an instance that is silent for longer the
	// leader knows nothing either, and whether it lives its lease says.
	silence = 10 * time.Second
)

// pulse is what the store says of the process that runs an agent: whether it gets
// anything done. An outage of the store holds up nobody who reads it.
type pulse struct {
	agent *client.Agent
	// isReplica: the agent has replicas, which have come up when they own it or wait for it. What
	// says that they are ready may mean the owner alone (/ready?active=only).
	isReplica bool

	mu       sync.Mutex
	life     life // of whom it is
	seen     bool // the store has known it
	reported bool // it has reported how it does
	well     bool // it has done a step, or the leader calls it healthy
	over     bool // nobody runs the agent, which has done its last step
	steps    uint64
	// still is since when it has shown no progress while it was to show some, idle for
	// how long that was when the store said so last.
	still time.Time
	idle  time.Duration
	// hang is its report that it seems to hang, "" for none.
	hang string
	// up is the newest life of a replica that has come up.
	up life
}

// sign is what the store says of a process at one moment.
type sign struct {
	// told: the store has answered. holds: the process owns the agent or waits for it.
	// deserted: nobody does. over: its last step is done, too.
	told, holds, deserted, over bool
	// reports: it reports how it does, and that is what follows. waits: it waits for the
	// agent, or says that no step is to be expected.
	reports, waits, healthy bool
	steps                   uint64
	problem                 string
}

// start asks now and then until ctx ends or it is stopped.
func (p *pulse) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var task sync.WaitGroup
	task.Go(func() {
		for ctx.Err() == nil {
			p.look(ctx)
			async.Sleep(ctx, pulseEvery)
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}

// look asks the store.
func (p *pulse) look(ctx context.Context) {
	p.mu.Lock()
	of := p.life
	p.mu.Unlock()
	if of.instance == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pulseTime)
	defer cancel()
	s := ask(ctx, p.agent, of.instance)
	p.note(of, s, time.Now())
}

// ask returns what the store says of an instance.
func ask(ctx context.Context, a *client.Agent, instance string) sign {
	list, err := a.Health(ctx)
	if err != nil {
		return sign{}
	}
	for i := range list {
		if h := &list[i]; isOf(h.Instance, instance) {
			return sign{
				told: true, holds: true, reports: h.Age < silence, waits: h.Token == 0 || h.Report.Waiting,
				healthy: h.State == hawser.HealthHealthy, steps: h.Report.Steps, problem: h.Report.Problem,
			}
		}
	}
	for holding, err := range a.Observe(ctx) {
		if err != nil {
			break
		}
		s := sign{told: true, holds: takesPart(holding, instance), deserted: len(holding.Holders)+holding.Waiting == 0}
		if s.deserted {
			v, err := a.ShowVersion(ctx, 0)
			s.over = err == nil && client.Finished(v)
		}
		return s
	}
	return sign{}
}

// takesPart reports whether an instance owns an agent or waits for it, or may: not all
// that wait are told.
func takesPart(h hawser.Holding, instance string) bool {
	return h.Waiting > len(h.Waiters) ||
		slices.ContainsFunc(h.Holders, func(holder hawser.Holder) bool { return isOf(holder.Instance, instance) }) ||
		slices.ContainsFunc(h.Waiters, func(w hawser.Waiter) bool { return isOf(w.Instance, instance) })
}

// isOf reports whether a client belongs to the process of an instance: it has its name,
// or one that it made of that of its host.
func isOf(name, instance string) bool {
	return name == instance || strings.HasPrefix(name, instance+"-")
}

// note notes what the store says. What it does not know is no evidence: a whole streak
// must be seen after that. One that has lost the agent, and does not ask for it, is known
// to stand still, and so is one for whose agent nobody asks.
func (p *pulse) note(of life, s sign, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if of != p.life {
		return
	}
	p.over = s.over
	p.seen, p.well = p.seen || s.holds, p.well || s.healthy || s.steps > 0
	isLost := s.told && !s.holds && (s.deserted || p.seen)
	if !isLost && (!s.reports || s.waits || s.steps != p.steps) {
		p.still = now
	}
	switch {
	case s.reports && strings.Contains(s.problem, watchdog.SeemsToHang):
		p.hang = s.problem
	case !isLost: // else another instance has taken over, and this one still hangs
		p.hang = ""
	}
	if s.reports {
		p.steps, p.reported = s.steps, true
	}
	p.idle = now.Sub(p.still)
}

// complete adds what the store says to what is known of a process.
func (p *pulse) complete(e *Evidence) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if of := lifeOf(*e); of != p.life {
		p.life, p.seen, p.reported, p.well, p.over, p.steps, p.still, p.idle = of, false, false, false, false, 0, time.Now(), 0
		p.hang = ""
	}
	if p.isReplica && p.seen {
		p.up, e.Ready, e.FailedStarts = p.life, true, 0
	} else if p.isReplica && p.up.instance == e.Instance {
		e.FailedStarts = min(e.FailedStarts, e.Restarts-p.up.restarts)
	}
	if e.Well && !p.seen { // it saves, and has never asked for the agent
		return
	}
	if e.Instance != "" && e.Exit == nil {
		e.Idle, e.Hang, e.Well = max(e.Idle, p.idle), cmp.Or(e.Hang, p.hang), e.Well || p.well
	}
}

// hasReported reports whether the process has told the store how it does.
func (p *pulse) hasReported() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reported
}

// isOver reports whether nobody runs the agent, which has done its last step.
func (p *pulse) isOver() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.over
}
