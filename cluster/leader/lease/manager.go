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
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// lateTick is the tick delay above which the process counts as paused. Pauses do not count
	// toward deadlines.
	lateTick = 100 * time.Millisecond
	// coarseTick is the interval between checks of the deadlines if Config.Coarse is set.
	coarseTick = 5 * tick
	// retryPause is the delay before a failed proposal is retried.
	retryPause = 100 * time.Millisecond
	// maxWorkers is the max number of proposals in flight.
	maxWorkers = 32
	// maxRanked is the max number of waiters ranked per resource. maxRankings is the max number of
	// resources ranked per lease.
	maxRanked   = 100
	maxRankings = 400
	// loadPage is the number of leases loaded at a time.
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
	// View returns a view of the latest state.
	View func() (View, error)
	// Round returns once a read index round that began after the call has confirmed the leadership.
	Round func(context.Context) error
	// ReadyTerm returns the term in which this node leads and has applied the term's first entry
	// (LeaderStart), or 0 if there is no such term.
	ReadyTerm func() uint64
	// Health returns the health of an instance that waits for an agent.
	Health func(hawser.AgentID, hawser.LeaseID) hawser.HealthState
	// Coarse checks the deadlines every coarseTick, to save idle CPU time. It is optional.
	Coarse bool
}

// Manager tracks the deadlines of leases while its node leads. Create one with [New]. It is safe
// for concurrent use.
type Manager struct {
	cfg   Config
	start time.Time
	// running tracks the goroutines of Run.
	running sync.WaitGroup

	mu    sync.Mutex
	table *table
	// skew is the total time for which this process was paused.
	skew    time.Duration
	pending []job
	workers int
}

// New returns a manager without leases.
func New(cfg Config) *Manager { return &Manager{cfg: cfg, start: time.Now()} }

// now returns the time by which lease deadlines are measured. That time excludes pauses of this
// process.
func (m *Manager) now() time.Duration { return time.Since(m.start) - m.skew }

// Run is the [leader.Job] that ends leases whose deadlines have passed.
func (m *Manager) Run(ctx context.Context, term leader.Term) {
	last, interval := time.Now(), tick
	if m.cfg.Coarse {
		interval = coarseTick
	}
	async.Every(ctx, interval, func() {
		late := time.Since(last) - interval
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

// advance processes one tick. late is the time by which the tick was delayed.
func (m *Manager) advance(ctx context.Context, term leader.Term, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if late > lateTick {
		m.skew += late
		term.Logger.Warn("leases: this process was paused", "for", late)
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

// scheduleRetry schedules a retry of the failed proposal j.
func (m *Manager) scheduleRetry(j job) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table != nil {
		m.table.retry(j, m.now())
	}
}

// propose proposes a command that ends a lease, or that stops waiting for the holder of a revoked
// claim or lock. OnApplied sees the result. A failed proposal is retried.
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
	// Do not log errors that affect the whole cluster, such as the refusal of writes while replicas
	// differ, because they are logged elsewhere.
	if ctx.Err() == nil && !errors.Is(err, hawser.ErrNotLeader) && !errors.Is(err, hawser.ErrUnavailable) {
		term.Logger.WarnContext(ctx, "leases: failed to end a lease or hold", "err", err)
	}
	m.scheduleRetry(j)
}

// rankings returns, for each resource that a lease holds, the order in which to serve the
// resource's waiters. It omits resources whose waiters should be served in queue order.
func (m *Manager) rankings(lease hawser.LeaseID) []claim.Ranking {
	view, err := m.cfg.View()
	if err != nil {
		return nil // on error, fall back to the queue order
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

// Ranking returns a resource's waiters in the order in which to serve them: by priority, then by
// health, then by the newest version of the agent that each waiter has seen, and then by waiting
// time. The result is empty if that order equals the queue order.
func (m *Manager) Ranking(name hawser.Resource) []hawser.LeaseID {
	if name.Kind != hawser.ResourceClaim {
		return nil
	}
	view, err := m.cfg.View()
	if err != nil {
		return nil // on error, fall back to the queue order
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

// OnApplied processes the entries that the local state machine has applied, in order, before any
// caller sees the results.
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
	case *history.ImportStart, *history.ImportEnd: // an import drops all leases
		m.retireLocked()
		m.table = newTable(t.term)
	case *claim.OpenLease:
		if !res.Repeated { // a repeated command may name another owner than the stored lease has
			t.open(c.Lease, c.Owner, c.TTL, m.now())
		}
	case *queue.Claim:
		for _, due := range res.Due {
			if !due.Repeated {
				t.open(due.Lease, c.Owner, c.TTL, m.now())
			}
		}
	case *claim.EndLease:
		t.end(c.Lease, res.More, m.now())
	case *claim.Release:
		if res.Released {
			t.settle(holdKey{c.Resource, c.Lease})
			t.hints.forget(c.Lease, c.Resource.Name)
		}
	case *claim.Succeed:
		t.succeeded(c.Resource, c.Token)
	case *history.Save:
		if c.EndLease.IsZero() {
			t.endRevoked(res.Events)
		} else if !res.Repeated {
			t.end(c.EndLease, res.More, m.now())
		}
	default:
		t.endRevoked(res.Events)
	}
}

// endRevoked records the claims that a command has revoked, so that their holders are notified.
func (t *table) endRevoked(events []hawser.Event) {
	for i := range events {
		if e := &events[i]; e.Kind == hawser.EventClaimEnded {
			t.endHold(holdKey{claim.Of(e.Name), e.Lease}, e.Token, e.Reason)
		}
	}
}

func (m *Manager) retireLocked() {
	if m.table != nil {
		m.table.retire()
	}
	m.table, m.pending = nil, nil
}

// load adds to the table the leases, and the revoked claims and locks, that existed before this
// term. Each gets a full TTL. It reads the leases first. If a claim or lock is revoked during the
// load, its lease is therefore already in the table.
func (m *Manager) load(ctx context.Context, term leader.Term, t *table) {
	for ctx.Err() == nil {
		err := m.loadOnce(t)
		if err == nil {
			return
		}
		term.Logger.DebugContext(ctx, "leases: failed to load", "err", err) // loading fails while an archive is being restored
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
				t.addExisting(l, m.now())
			}
		}
		m.mu.Unlock()
		if stale || len(leases) < loadPage {
			return nil
		}
		after = leases[len(leases)-1].ID
	}
}

func closeView(view View) { _ = view.Close() } // the view is read-only
