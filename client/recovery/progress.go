// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"cmp"
	"context"
	"fmt"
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
	// progressPollInterval is the time between queries to the store about a process. The process
	// itself reports to the store every second. progressPollTimeout limits each query.
	progressPollInterval = time.Second
	progressPollTimeout  = 2 * time.Second
	// maxReportAge is the age beyond which a health report is ignored. The leader likewise treats
	// the health of an instance with an older report as unknown. Only the instance's lease then
	// shows whether the instance is alive.
	maxReportAge = 10 * time.Second
	// released is the reason for the end of a claim that its owner has released.
	released = "released"
)

// progressMonitor polls the store to learn whether the process that runs an agent makes progress.
// An outage of the store does not block the monitor's readers.
type progressMonitor struct {
	agent *client.Agent
	// isReplica is true if several replicas run the agent. A replica counts as started once it owns
	// the agent or waits for it. The readiness probe cannot be used for this, because with
	// /ready?active=only it passes only on the owner.
	isReplica bool

	mu          sync.Mutex
	incarnation incarnation // the run of the process that the fields below describe
	seen        bool        // the store has listed the process
	reported    bool        // the process has reported its health
	well        bool        // the process has completed a step, or the leader considers it healthy
	over        bool        // the agent has finished, and no process runs it
	steps       uint64
	// idleSince is when the process stopped making expected progress, and idle is the length of
	// that period at the last poll.
	idleSince time.Time
	idle      time.Duration
	// hang is the process's own report of a suspected hang, or "".
	hang string
	// claimEnd is the reason for which the process's last claim has ended, or "" if it has not.
	claimEnd string
	// absent is how long the process has neither owned nor awaited the agent, since absentSince.
	absentSince time.Time
	absent      time.Duration
	// up identifies the newest run of the replica's process that started successfully.
	up incarnation
}

// observation is the result of one poll of the store.
type observation struct {
	// answered is true if the store responded. holds is true if this process owns or waits for the
	// agent. unclaimed is true if no process does. over is true if the agent is unclaimed and has
	// finished.
	answered, holds, unclaimed, over bool
	// reports is true if the process has a recent health report, from which the remaining fields
	// are taken. waits is true if no step is expected, for example because the process is a
	// standby.
	reports, waits, healthy bool
	steps                   uint64
	problem                 string
}

// start polls and watches the store until ctx ends or stop is called.
func (p *progressMonitor) start(ctx context.Context, c *client.Client) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var task sync.WaitGroup
	task.Go(func() { p.watchClaims(ctx, c) })
	task.Go(func() {
		for ctx.Err() == nil {
			p.poll(ctx)
			async.Sleep(ctx, progressPollInterval)
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}

// watchClaims records how the process's claims end, until ctx ends.
func (p *progressMonitor) watchClaims(ctx context.Context, c *client.Client) {
	for ; ctx.Err() == nil; async.Sleep(ctx, progressPollInterval) {
		for batch, err := range c.Watch(ctx, client.Name(p.agent.ID().Name), client.Kinds(hawser.EventClaimGranted, hawser.EventClaimEnded)) {
			if err != nil {
				break
			}
			for i := range batch.Events {
				p.recordClaim(&batch.Events[i])
			}
		}
	}
}

func (p *progressMonitor) recordClaim(e *hawser.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !belongsTo(e.Instance, p.incarnation.instance):
	case e.Kind == hawser.EventClaimEnded:
		p.claimEnd, p.seen = e.Reason, p.seen || e.Reason != released
	default:
		p.claimEnd = ""
	}
}

// frozenLocked describes a process that has lost its claim or its place in the queue, and does not ask
// for the agent again. Such a process cannot report its own hang. Otherwise the result is "".
func (p *progressMonitor) frozenLocked() string {
	wantsAgent := p.claimEnd != released && (p.claimEnd != "" || p.reported)
	if !wantsAgent || p.over || p.absent < watchdog.Quiet {
		return ""
	}
	return fmt.Sprintf("it has lost the agent, has not asked for it again for %v, and %s", p.absent.Round(time.Second), watchdog.SeemsToHang)
}

// poll queries the store once and records the result.
func (p *progressMonitor) poll(ctx context.Context) {
	p.mu.Lock()
	of := p.incarnation
	p.mu.Unlock()
	if of.instance == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, progressPollTimeout)
	defer cancel()
	s := queryStore(ctx, p.agent, of.instance)
	p.record(of, s, time.Now())
}

// queryStore returns the store's view of an instance.
func queryStore(ctx context.Context, a *client.Agent, instance string) observation {
	list, err := a.Health(ctx)
	if err != nil {
		return observation{}
	}
	for i := range list {
		if h := &list[i]; belongsTo(h.Instance, instance) {
			return observation{
				answered: true, holds: true, reports: h.Age < maxReportAge, waits: h.Token == 0 || h.Report.Waiting,
				healthy: h.State == hawser.HealthHealthy, steps: h.Report.Steps, problem: h.Report.Problem,
			}
		}
	}
	for holding, err := range a.Observe(ctx) {
		if err != nil {
			break
		}
		s := observation{answered: true, holds: ownsOrWaits(holding, instance), unclaimed: len(holding.Holders)+holding.Waiting == 0}
		if s.unclaimed {
			v, err := a.ShowVersion(ctx, 0)
			s.over = err == nil && client.Finished(v)
		}
		return s
	}
	return observation{}
}

// ownsOrWaits reports whether an instance owns an agent or may be waiting for it. The list of waiters
// can be incomplete.
func ownsOrWaits(h hawser.Holding, instance string) bool {
	return h.Waiting > len(h.Waiters) ||
		slices.ContainsFunc(h.Holders, func(holder hawser.Holder) bool { return belongsTo(holder.Instance, instance) }) ||
		slices.ContainsFunc(h.Waiters, func(w hawser.Waiter) bool { return belongsTo(w.Instance, instance) })
}

// belongsTo reports whether the client with the given name belongs to the process of an instance. The
// client's name must equal the instance name, or begin with the instance name and a hyphen.
func belongsTo(name, instance string) bool {
	return name == instance || strings.HasPrefix(name, instance+"-")
}

// record updates the monitor with the result of polling the store. If the store has no information
// about the supervised process, record normally resets the process's idle time. The idle time keeps
// growing in two cases: the process has lost the agent and does not wait for it again, or no
// process owns or waits for the agent at all.
func (p *progressMonitor) record(of incarnation, s observation, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if of != p.incarnation {
		return
	}
	p.over = s.over
	p.seen, p.well = p.seen || s.holds, p.well || s.healthy || s.steps > 0
	isLost := s.answered && !s.holds && (s.unclaimed || p.seen)
	if !isLost && (!s.reports || s.waits || s.steps != p.steps) {
		p.idleSince = now
	}
	switch {
	case s.reports && strings.Contains(s.problem, watchdog.SeemsToHang):
		p.hang = s.problem
	case !isLost: // clear the recorded hang unless the process has lost the agent; in that case another instance has taken over, but this process is still stuck
		p.hang = ""
	}
	if s.reports {
		p.steps, p.reported = s.steps, true
	}
	if !isLost || !p.seen || p.absentSince.IsZero() {
		p.absentSince = now
	}
	p.idle, p.absent = now.Sub(p.idleSince), now.Sub(p.absentSince)
}

// complete adds to e the information that the monitor has read from the store about the supervised
// process.
func (p *progressMonitor) complete(e *Evidence) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if of := incarnationOf(*e); of != p.incarnation {
		p.incarnation, p.seen, p.reported, p.well, p.over, p.steps, p.idleSince, p.idle = of, false, false, false, false, 0, time.Now(), 0
		p.hang, p.claimEnd, p.absentSince, p.absent = "", "", time.Time{}, 0
	}
	if p.isReplica && p.seen {
		p.up, e.Ready, e.FailedStarts = p.incarnation, true, 0
	} else if p.isReplica && p.up.instance == e.Instance {
		e.FailedStarts = min(e.FailedStarts, e.Restarts-p.up.restarts)
	}
	if e.Well && !p.seen { // the process has made progress although the store never showed it claiming the agent, so the store's view does not apply
		return
	}
	if e.Instance != "" && e.Exit == nil {
		e.Idle, e.Hang, e.Well = max(e.Idle, p.idle), cmp.Or(e.Hang, p.hang, p.frozenLocked()), e.Well || p.well
	}
}

// hasReported reports whether the process has sent a health report to the store.
func (p *progressMonitor) hasReported() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reported
}

// isOver reports whether the agent has finished and no process runs it.
func (p *progressMonitor) isOver() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.over
}
