// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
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
	// checkInterval is the interval at which the loop re-evaluates all instances.
	checkInterval = time.Second
	// flushPause is the pause between two proposals. Each proposal holds at most maxChanges
	// changes.
	flushPause = 100 * time.Millisecond
	maxChanges = 400
	// lockBatchSize is the number of reports or agents processed per lock acquisition. It bounds how
	// long OnApplied, and therefore the response to every command, waits for the lock.
	lockBatchSize = 64
	// listCacheTTL is the time for which the sorted names of a listing are cached for its later
	// pages.
	listCacheTTL = time.Minute
)

// View is the part of [fsm.View] that a manager reads.
type View interface {
	Holding(name hawser.Resource) (hawser.Holding, bool, error)
	Hold(name hawser.Resource, lease hawser.LeaseID) (claim.Hold, error)
	Close() error
}

// Config configures a [Manager]. All fields are required.
type Config struct {
	// Self is the node's ServerID.
	Self string
	// View returns a view of the latest state.
	View func() (View, error)
}

// Report is an instance's report of its own health.
type Report struct {
	Lease hawser.LeaseID
	Agent hawser.AgentID
	hawser.HealthReport
}

// Manager evaluates instances while its node leads. Create one with [New]. It is safe for
// concurrent use.
type Manager struct {
	cfg Config
	// wake signals that there are changes to propose. It has capacity 1.
	wake chan struct{}

	// scanBuf is a reusable buffer of the agents being scanned. Only the loop uses it.
	scanBuf []hawser.AgentID

	backlog *backlog

	mu    sync.Mutex
	table *table

	// listing guards listed, the cached order of the latest listing.
	listing sync.Mutex
	listed  order
}

// order holds the agent names of a listing, in ascending order.
type order struct {
	namespace, prefix string
	names             []string
	at                time.Time
}

// New returns an empty Manager.
func New(cfg Config) *Manager {
	return &Manager{cfg: cfg, wake: make(chan struct{}, 1), backlog: newBacklog()}
}

// Record redacts and records reports from live leases. It does nothing unless the node leads.
func (m *Manager) Record(reports []Report) {
	for ; len(reports) > lockBatchSize; reports = reports[lockBatchSize:] {
		m.note(reports[:lockBatchSize])
	}
	m.note(reports)
}

func (m *Manager) note(reports []Report) {
	if len(reports) == 0 {
		return
	}
	m.redact(reports)
	fresh := m.lookupNewInstances(reports)
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return
	}
	for i := range reports {
		r := &reports[i]
		hold, isNew := fresh[instance{r.Agent, r.Lease}]
		if isNew && hold.State != claim.HoldGranted && hold.State != claim.HoldQueued {
			continue // the lease neither owns the agent nor waits for it
		}
		m.table.record(r, hold.Token, now)
	}
	if len(m.table.changed) > 0 {
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

// lookupNewInstances returns the claim status of each reporting instance that is not yet in the table.
func (m *Manager) lookupNewInstances(reports []Report) map[instance]claim.Hold {
	m.mu.Lock()
	var fresh map[instance]claim.Hold
	for i := range reports {
		r := &reports[i]
		if m.table != nil && m.table.find(r.Agent, r.Lease) == nil {
			if fresh == nil {
				fresh = map[instance]claim.Hold{}
			}
			fresh[instance{r.Agent, r.Lease}] = claim.Hold{}
		}
	}
	m.mu.Unlock()
	if fresh == nil {
		return nil
	}
	view, err := m.cfg.View()
	if err != nil {
		return fresh
	}
	defer closeView(view)
	for of := range fresh {
		if hold, err := view.Hold(claimOf(of.agent), of.lease); err == nil {
			fresh[of] = hold
		}
	}
	return fresh
}

func claimOf(agent hawser.AgentID) hawser.Resource {
	return hawser.Resource{Kind: hawser.ResourceClaim, Name: agent}
}

// OnApplied processes the entries that the local state machine has applied, in order.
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
	switch c := c.(type) {
	case *fsm.LeaderStart:
		m.table = nil
		m.backlog.clear()
		if c.Node == m.cfg.Self {
			m.table = newTable(c.Term)
		}
	case *history.ImportStart, *history.ImportEnd: // an import drops all claims
		if m.table != nil {
			m.table = newTable(m.table.term)
		}
	case *claim.EndLease:
		if m.table != nil {
			m.table.forgetLease(c.Lease)
		}
	case *history.Save:
		if m.table != nil && !c.EndLease.IsZero() && !res.Repeated {
			m.table.forgetLease(c.EndLease)
		}
	case *claim.Release:
		if m.table != nil && res.Released {
			m.table.forget(c.Resource.Name, c.Lease)
		}
	}
	if m.table == nil {
		return
	}
	for i := range res.Events {
		e := &res.Events[i]
		if e.Kind == hawser.EventVersionSaved {
			m.table.saved(e.Name, time.Now())
		}
		if e.Kind == hawser.EventClaimGranted {
			m.table.granted(e.Name, e.Lease, e.Token)
		}
		if e.Kind == hawser.EventClaimEnded {
			m.table.forget(e.Name, e.Lease)
		}
	}
}

// State returns the health of an instance that owns an agent or waits for it.
func (m *Manager) State(agent hawser.AgentID, lease hawser.LeaseID) hawser.HealthState {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return hawser.HealthUnknown
	}
	if e := m.table.find(agent, lease); e != nil {
		return e.state
	}
	return hawser.HealthUnknown
}

// Counts returns the number of instances in each state, indexed by state.
func (m *Manager) Counts() (counts [hawser.HealthHealthy + 1]int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return counts
	}
	for _, list := range m.table.agents {
		for _, e := range list {
			counts[e.state]++
		}
	}
	return counts
}

// Agent returns the instances of one agent, including their results. Waiting instances come last.
func (m *Manager) Agent(id hawser.AgentID) []hawser.InstanceHealth {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return nil
	}
	return m.table.describe(id, time.Now(), true)
}

// List returns the instances of at most limit agents, in name order. It includes the agents below
// prefix whose names sort after the given name.
func (m *Manager) List(namespace, prefix, after string, limit int) []hawser.InstanceHealth {
	names := m.names(namespace, prefix, after)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return nil
	}
	var list []hawser.InstanceHealth
	now := time.Now()
	for _, name := range names {
		if limit == 0 {
			break
		}
		if found := m.table.describe(hawser.AgentID{Namespace: namespace, Name: name}, now, false); len(found) > 0 { // skip an agent that has lost all its instances since the first page was listed
			list = append(list, found...)
			limit--
		}
	}
	return list
}

// names returns, in ascending order, the agent names that sort after the given name. The first page
// of a listing builds and caches the sorted list.
func (m *Manager) names(namespace, prefix, after string) []string {
	m.listing.Lock()
	defer m.listing.Unlock()
	if o := &m.listed; after == "" || o.namespace != namespace || o.prefix != prefix || time.Since(o.at) > listCacheTTL {
		m.listed = order{namespace, prefix, m.below(namespace, prefix), time.Now()}
	}
	names := m.listed.names
	from, found := slices.BinarySearch(names, after)
	if found {
		from++
	}
	return names[from:]
}

func (m *Manager) below(namespace, prefix string) (names []string) {
	m.mu.Lock()
	if m.table != nil {
		for id := range m.table.agents {
			if id.Namespace == namespace && below(id.Name, prefix) {
				names = append(names, id.Name)
			}
		}
	}
	m.mu.Unlock()
	slices.Sort(names)
	return names
}

// below reports whether a name starts with the segments of prefix.
func below(name, prefix string) bool {
	rest, ok := strings.CutPrefix(name, strings.TrimSuffix(prefix, "/"))
	return prefix == "" || ok && (rest == "" && !strings.HasSuffix(prefix, "/") || strings.HasPrefix(rest, "/"))
}

// Run is the [leader.Job] that records queued reports, replicates health changes, and transfers agents to
// healthy instances.
func (m *Manager) Run(ctx context.Context, term leader.Term) {
	var recorder sync.WaitGroup
	defer recorder.Wait()
	recorder.Go(func() { m.backlog.drain(ctx, m.Record) })
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	last := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			last = m.check(last)
		case <-m.wake:
		}
		for m.flush(ctx, term) {
			if !async.Sleep(ctx, flushPause) {
				return
			}
		}
		for _, y := range m.dueTransfers() {
			m.transfer(ctx, term, y)
		}
	}
}

// check re-evaluates all instances, to notice those that have stopped reporting. It skips the check
// after this process was paused, because the reports sent during the pause are still unread.
func (m *Manager) check(last time.Time) (now time.Time) {
	if now = time.Now(); now.Sub(last) >= 3*checkInterval {
		return now
	}
	m.forEachBatch(func(t *table, agents []hawser.AgentID) { t.reevaluate(agents, now) })
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table != nil {
		m.table.fit()
	}
	return now
}

// forEachBatch calls f for all agents in the table, in small batches, holding the lock for each batch.
func (m *Manager) forEachBatch(f func(t *table, agents []hawser.AgentID)) {
	m.mu.Lock()
	t := m.table
	m.scanBuf = m.scanBuf[:0]
	if t != nil {
		m.scanBuf = slices.AppendSeq(m.scanBuf, maps.Keys(t.agents))
	}
	m.mu.Unlock()
	for agents := range slices.Chunk(m.scanBuf, lockBatchSize) {
		m.mu.Lock()
		if m.table == t {
			f(t, agents)
		}
		m.mu.Unlock()
	}
}

// flush proposes the pending health changes, and reports whether there may be more.
func (m *Manager) flush(ctx context.Context, term leader.Term) (more bool) {
	m.mu.Lock()
	t := m.table
	if t == nil || len(t.changed) == 0 {
		m.mu.Unlock()
		return false
	}
	changes, due := t.takeChanges(time.Now(), maxChanges)
	m.mu.Unlock()
	if len(changes) == 0 {
		return false
	}
	c := &claim.SetHealth{Term: t.term, Changes: m.omitReplicated(changes)}
	if len(c.Changes) > 0 {
		if _, err := term.Submit(ctx, c); err != nil { // after a failure, the next check queues the changes again
			if ctx.Err() == nil && !errors.Is(err, hawser.ErrNotLeader) && !errors.Is(err, hawser.ErrUnavailable) {
				term.Logger.WarnContext(ctx, "health: failed to record changes; retrying", "error", err)
			}
			return false
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t.markReplicated(changes, time.Now())
	return m.table == t && due
}

// omitReplicated omits the health changes that are already replicated, as happens after a leader
// change.
func (m *Manager) omitReplicated(changes []claim.HealthChange) []claim.HealthChange {
	view, err := m.cfg.View()
	if err != nil {
		return changes // keeping all changes is safe, because the state machine also ignores a health state that is unchanged
	}
	defer closeView(view)
	return slices.DeleteFunc(slices.Clone(changes), func(c claim.HealthChange) bool {
		h, _, err := view.Holding(claimOf(c.Agent))
		return err == nil && (len(h.Holders) == 0 || h.Holders[0].Token != c.Token || h.Holders[0].Health == c.State)
	})
}

// dueTransfers returns the owners that should give up their agents.
func (m *Manager) dueTransfers() (list []claimTransfer) {
	now := time.Now()
	m.forEachBatch(func(t *table, agents []hawser.AgentID) { list = append(list, t.dueTransfers(agents, now)...) })
	return list
}

// transfer transfers an agent from its owner to a healthy waiting instance.
func (m *Manager) transfer(ctx context.Context, term leader.Term, y claimTransfer) {
	to := m.successor(y)
	if to == "" {
		return
	}
	_, epoch := hawser.SplitToken(y.token)
	c := &claim.EndClaim{Agent: y.agent, Epoch: epoch, To: to, Reason: truncateReason("unhealthy: " + y.reason)}
	if _, err := term.Submit(ctx, c); err == nil {
		term.Logger.InfoContext(ctx, "health: an agent was handed over", "agent", y.agent.String(), "to", to, "because", y.reason)
	} else if ctx.Err() == nil {
		term.Logger.WarnContext(ctx, "health: failed to hand over an agent", "agent", y.agent.String(), "to", to, "error", err)
	}
}

// successor returns the name of the instance that should receive the agent, or "" if it is no
// longer waiting.
func (m *Manager) successor(y claimTransfer) string {
	view, err := m.cfg.View()
	if err != nil {
		return ""
	}
	defer closeView(view)
	h, _, err := view.Holding(claimOf(y.agent))
	if err != nil {
		return ""
	}
	for _, w := range h.Waiters {
		if w.Lease == y.to {
			return w.Instance
		}
	}
	return ""
}

func closeView(v View) { _ = v.Close() } // the view is read-only

// truncateReason truncates a reason to [hawser.MaxReason] bytes.
func truncateReason(s string) string {
	if len(s) > hawser.MaxReason {
		s = strings.ToValidUTF8(s[:hawser.MaxReason], "")
	}
	return s
}
