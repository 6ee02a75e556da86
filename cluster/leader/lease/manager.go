// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// lateTick is how late a tick may be before it counts as a pause of the
	// process, which no deadline includes.
	lateTick = 100 * time.Millisecond
	// retryPause is how long a proposal that failed waits for its repetition.
	retryPause = 100 * time.Millisecond
	// maxWorkers bounds the proposals under way.
	maxWorkers = 32
	// maxRanked is how many of a queue are ranked, and maxRankings of how many
	// resources that one lease held.
	maxRanked   = 100
	maxRankings = 400
	// loadPage is how many leases are loaded at a time.
	loadPage = 10_000
)

// View is the part of [fsm.View] that a manager reads.
type View interface {
	Leases(after hawser.LeaseID, limit int) ([]claim.LeaseInfo, error)
	EndedHolds() ([]claim.EndedHold, error)
	HoldsOf(lease hawser.LeaseID, limit int) ([]hawser.Resource, error)
	Waiters(name hawser.Resource, limit int) ([]hawser.Waiter, error)
	Close() error
}

// Config configures a [Manager]. All fields are required.
type Config struct {
	// Self is the node's ServerID.
	Self string
	// View returns the newest moment of the machine.
	View func() (View, error)
	// Round returns after a term round that began after the call.
	Round func(context.Context) error
	// ReadyTerm returns the term in which this node leads and has applied its own
	// LeaderStart, else 0.
	ReadyTerm func() uint64
	// Health returns how an instance does that waits for an agent.
	Health func(hawser.AgentID, hawser.LeaseID) hawser.HealthState
}

// Manager keeps the deadlines of leases while its node leads. Make one with
// [New]. Safe for concurrent use.
type Manager struct {
	cfg   Config
	start time.Time
	// running are the goroutines of Run.
	running sync.WaitGroup

	mu    sync.Mutex
	table *table
	// skew is how long this process did not run.
	skew    time.Duration
	pending []job
	workers int
}

// New returns a manager without leases.
func New(cfg Config) *Manager { return &Manager{cfg: cfg, start: time.Now()} }

// now is the time on the table's clock.
func (m *Manager) now() time.Duration { return time.Since(m.start) - m.skew }

// Run is the [leader.Job] that ends leases whose deadlines have passed.
func (m *Manager) Run(ctx context.Context, term leader.Term) {
	last := time.Now()
	async.Every(ctx, tick, func() {
		late := time.Since(last) - tick
		last = time.Now()
		m.advance(ctx, term, late)
	})
	m.running.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table != nil && m.table.term == term.Number {
		m.retireLocked()
	}
}

// advance looks at the deadlines, in a tick that came so late.
func (m *Manager) advance(ctx context.Context, term leader.Term, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if late > lateTick {
		m.skew += late
		term.Logger.Warn("leases: this process did not run for a while", "for", late)
	}
	switch t := m.table; {
	case t == nil:
	case t.isLoaded():
		m.pending = t.due(m.now(), m.pending)
		for m.workers < min(len(m.pending), maxWorkers) {
			m.workers++
			m.running.Go(func() { m.work(ctx, term) })
		}
	case !t.loading:
		t.loading = true
		m.running.Go(func() { m.load(ctx, term, t) })
	}
}

func (m *Manager) work(ctx context.Context, term leader.Term) {
	for {
		m.mu.Lock()
		if len(m.pending) == 0 || ctx.Err() != nil {
			m.workers--
			m.mu.Unlock()
			return
		}
		j := m.pending[0]
		m.pending = m.pending[1:]
		stale := m.table == nil || m.table.term != j.term || j.timer().dropped
		m.mu.Unlock()
		if !stale {
			m.propose(ctx, term, j)
		}
	}
}

// later has a job looked at again after a while.
func (m *Manager) later(j job) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table != nil {
		m.table.retry(j, m.now())
	}
}

// propose ends a lease, or the wait for the holder of an ended hold. What
// becomes of that is seen by OnApplied; what fails is repeated.
func (m *Manager) propose(ctx context.Context, term leader.Term, j job) {
	var c fsm.Command
	if j.lease != nil {
		c = &claim.EndLease{Lease: j.lease.id, Term: j.term, Rankings: m.rankings(j.lease.id)}
	} else {
		e := j.ending
		c = &claim.Succeed{Resource: e.resource, Token: e.token, Term: j.term, Ranking: m.Ranking(e.resource)}
	}
	_, err := term.Submit(ctx, c)
	if err == nil {
		return
	}
	// What is refused as a whole, as while replicas differ, is told elsewhere.
	if ctx.Err() == nil && !errors.Is(err, hawser.ErrNotLeader) && !errors.Is(err, hawser.ErrUnavailable) {
		term.Logger.WarnContext(ctx, "leases: an end was not executed", "err", err)
	}
	m.later(j)
}

// rankings are for what a lease holds, where the queue's order is not the one
// to serve in.
func (m *Manager) rankings(lease hawser.LeaseID) []claim.Ranking {
	view, err := m.cfg.View()
	if err != nil {
		return nil // the order of the queue is good enough
	}
	defer closeView(view)
	held, err := view.HoldsOf(lease, maxRankings)
	if err != nil {
		return nil
	}
	var rankings []claim.Ranking
	for _, name := range held {
		if ranking := m.rank(view, name); len(ranking) > 0 {
			rankings = append(rankings, claim.Ranking{Resource: name, Candidates: ranking})
		}
	}
	return rankings
}

// Ranking returns who waits for a resource in the order in which to serve them,
// empty when that is the order of the queue: by priority, then by health, then by how
// far they follow the agent, then by age.
func (m *Manager) Ranking(name hawser.Resource) []hawser.LeaseID {
	if name.Kind != hawser.ResourceClaim {
		return nil
	}
	view, err := m.cfg.View()
	if err != nil {
		return nil // the order of the queue is good enough
	}
	defer closeView(view)
	return m.rank(view, name)
}

func (m *Manager) rank(view View, name hawser.Resource) []hawser.LeaseID {
	waiters, err := view.Waiters(name, maxRanked)
	if err != nil || len(waiters) < 2 {
		return nil
	}
	states := make(map[hawser.LeaseID]hawser.HealthState, len(waiters))
	for _, w := range waiters {
		states[w.Lease] = m.cfg.Health(name.Name, w.Lease)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return nil
	}
	return m.table.hints.rank(name.Name, waiters, states)
}

// OnApplied takes what the own machine has applied, in order, before anybody
// learns of the results.
func (m *Manager) OnApplied(applied []fsm.Applied) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range applied {
		for k, c := range applied[i].Commands {
			if res := &applied[i].Results[k]; res.Err == nil {
				m.appliedLocked(c, res)
			}
		}
	}
}

func (m *Manager) appliedLocked(c fsm.Command, res *fsm.Result) {
	if s, ok := c.(*fsm.LeaderStart); ok {
		m.retireLocked()
		if s.Node == m.cfg.Self {
			m.table = newTable(s.Term)
		}
		return
	}
	t := m.table
	if t == nil {
		return
	}
	switch c := c.(type) {
	case *history.ImportStart, *history.ImportEnd: // all leases are gone
		m.retireLocked()
		m.table = newTable(t.term)
	case *claim.OpenLease:
		t.open(c.Lease, c.TTL, m.now())
	case *claim.EndLease:
		t.end(c.Lease, res.More, m.now())
	case *claim.Release:
		if res.Released {
			t.settle(holdKey{c.Resource, c.Lease})
			t.hints.forget(c.Lease, c.Resource.Name)
		}
	case *claim.Succeed:
		t.succeeded(c.Resource, c.Token)
	default: // it may have ended claims whose holders do not know yet
		for _, e := range res.Events {
			if e.Kind == hawser.EventClaimEnded {
				name := hawser.Resource{Kind: hawser.ResourceClaim, Name: e.Name}
				t.endHold(holdKey{name, e.Lease}, e.Token, e.Reason)
			}
		}
	}
}

func (m *Manager) retireLocked() {
	if m.table != nil {
		m.table.retire()
	}
	m.table, m.pending = nil, nil
}

// load gives every lease that was open before the term its full TTL, and every
// ended hold that of its holder's lease. The leases come first: what ends a hold
// after the view of the ended ones finds its lease in the table.
func (m *Manager) load(ctx context.Context, term leader.Term, t *table) {
	for ctx.Err() == nil {
		err := m.loadOnce(t)
		if err == nil {
			return
		}
		term.Logger.DebugContext(ctx, "leases: not loaded", "err", err) // as long as an archive is being restored
		async.Sleep(ctx, retryPause)
		m.mu.Lock()
		stale := m.table != t
		m.mu.Unlock()
		if stale {
			return
		}
	}
}

func (m *Manager) loadOnce(t *table) error {
	if err := m.loadLeases(t); err != nil {
		return err
	}
	view, err := m.cfg.View()
	if err != nil {
		return err
	}
	defer closeView(view)
	ended, err := view.EndedHolds()
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == t {
		t.load(ended, m.now())
	}
	return nil
}

func (m *Manager) loadLeases(t *table) error {
	view, err := m.cfg.View()
	if err != nil {
		return err
	}
	defer closeView(view)
	for after := (hawser.LeaseID{}); ; {
		leases, err := view.Leases(after, loadPage)
		if err != nil {
			return err
		}
		m.mu.Lock()
		stale := m.table != t
		for _, l := range leases {
			if _, gone := t.gone[l.ID]; !stale && !gone && t.leases[l.ID] == nil {
				t.known(l, m.now())
			}
		}
		m.mu.Unlock()
		if stale || len(leases) < loadPage {
			return nil
		}
		after = leases[len(leases)-1].ID
	}
}

func closeView(view View) { _ = view.Close() } // reads only
