// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/internal/health/evaluator"
)

const (
	// memoryBudget is the max size of the table, in bytes.
	memoryBudget = 64 << 20
	// minKept and maxKept bound the number of recent health check results that the leader keeps per
	// instance.
	minKept, maxKept = 10, 100
	// entrySize is the approximate memory use of one instance's health record in bytes, excluding
	// its check results and texts.
	entrySize = 700
	// maxKeptProblem is the max length of the problem text in each stored health check result. The
	// newest report keeps the full text.
	maxKeptProblem = 64
	// An instance that stops reporting becomes unknown after unknownAfter, and is dropped after
	// dropAfter.
	unknownAfter, dropAfter = 10 * time.Second, time.Minute
	// minChangeInterval is the min time between two replicated health changes of an agent, unless
	// the agent's health gets worse.
	minChangeInterval = 5 * time.Second
	// handoverPause is the min time between two attempts to take an agent from its owner.
	handoverPause = 10 * time.Second
	// maxDescribed is the max number of instances described per agent. The owner comes first.
	maxDescribed = 16
	// maxReportAge limits which waiting instances can take over an agent. The instance's last
	// report must be no older than this.
	maxReportAge = 5 * time.Second
)

// entry is the health state of one instance of an agent.
type entry struct {
	lease hawser.LeaseID
	// token is the claim's fencing token, or 0 while the instance waits.
	token     uint64
	evaluator *evaluator.Judge
	report    hawser.HealthReport
	// at is the time of the newest report. saved is the time of the agent's last save.
	at, saved time.Time
	state     hawser.HealthState
	// queued is set while the instance's changed health state waits in table.changed to be written
	// to the Raft log.
	queued bool
	// replicated is the health state that this leader last wrote to the Raft log, and replicatedAt
	// is when it did so. Both are valid only if known is set.
	replicated   hawser.HealthState
	known        bool
	replicatedAt time.Time
	// tried is the time of the leader's last attempt to take the agent from this instance.
	tried time.Time
	wait  serviceWait
	// size is the memory that this instance's health record uses, as counted in table.used.
	size int
}

// table holds the instances that have reported to the leader in its term.
type table struct {
	term   uint64
	agents map[hawser.AgentID][]*entry
	leases map[hawser.LeaseID][]hawser.AgentID
	// changed queues the owners whose states are not yet replicated, in the order of their changes.
	changed []instance
	// waiting contains the agents whose owners wait for a service. LongWaits removes stale entries.
	waiting map[hawser.AgentID]bool
	// used is the table's size in bytes. keep is the number of health check results kept per
	// instance. refused counts the rejected health reports.
	used, keep int
	refused    uint64
}

// instance identifies one instance of an agent.
type instance struct {
	agent hawser.AgentID
	lease hawser.LeaseID
}

func newTable(term uint64) *table {
	return &table{
		term: term, agents: map[hawser.AgentID][]*entry{}, leases: map[hawser.LeaseID][]hawser.AgentID{}, waiting: map[hawser.AgentID]bool{}, keep: maxKept,
	}
}

func (t *table) find(agent hawser.AgentID, lease hawser.LeaseID) *entry {
	for _, e := range t.agents[agent] {
		if e.lease == lease {
			return e
		}
	}
	return nil
}

// record records a health report. For a new instance, token is the fencing token of the instance's
// claim, or 0 if the instance is waiting for the agent.
func (t *table) record(r *Report, token uint64, now time.Time) {
	e := t.find(r.Agent, r.Lease)
	if e == nil {
		if e = t.add(r, token); e == nil {
			t.refused++
			return
		}
	}
	if e.token != 0 {
		if e.wait.update(&r.HealthReport, now); !e.wait.since.IsZero() {
			t.waiting[r.Agent] = true
		}
	}
	e.update(r, now)
	if t.used > memoryBudget && t.keep == minKept {
		e.report.Metrics, e.report.LastOdd, e.report.WaitsFor = nil, "", ""
		e.report.Warnings = nil
	}
	e.evaluator.Keep(t.keep)
	t.resize(e)
	t.updateState(r.Agent, e, now)
}

// update updates the instance's health record from a health report.
func (e *entry) update(r *Report, now time.Time) {
	e.evaluator.Expect(r.Limit)
	e.evaluator.Step(now, r.Steps)
	if r.Waiting != e.report.Waiting {
		if r.Waiting {
			e.evaluator.Wait(now)
		} else {
			e.evaluator.Resume(now)
		}
	}
	problem := r.Problem
	if len(problem) > maxKeptProblem {
		problem = strings.ToValidUTF8(problem[:maxKeptProblem], "")
	}
	e.evaluator.Note(evaluator.Result{At: now, Took: r.Took, Problem: problem})
	e.report, e.at = r.HealthReport, now
}

// add creates an entry. It returns nil if the table is full.
func (t *table) add(r *Report, token uint64) *entry {
	if t.used+entrySize > memoryBudget && t.keep == minKept {
		return nil
	}
	j, err := evaluator.New(evaluator.Limits{})
	if err != nil {
		return nil // unreachable, because the default limits are valid
	}
	e := &entry{lease: r.Lease, token: token, evaluator: j}
	t.agents[r.Agent] = append(t.agents[r.Agent], e)
	t.leases[r.Lease] = append(t.leases[r.Lease], r.Agent)
	return e
}

// resize recomputes the memory size of entry e, and updates the table's total.
func (t *table) resize(e *entry) {
	size := entrySize + e.evaluator.Size() + variableSize(&e.report)
	t.used += size - e.size
	e.size = size
}

// variableSize returns the memory that the texts and metrics of a report use.
func variableSize(r *hawser.HealthReport) int {
	size := len(r.Problem) + len(r.LastOdd) + len(r.WaitsFor)
	for _, m := range r.Metrics {
		size += 24 + len(m.Name)
	}
	for _, warning := range r.Warnings {
		size += 16 + len(warning)
	}
	return size
}

// updateState re-evaluates an instance, and queues the new state if it must be replicated.
func (t *table) updateState(agent hawser.AgentID, e *entry, now time.Time) {
	e.state = e.evaluator.State(now)
	if now.Sub(e.at) > unknownAfter {
		e.state = hawser.HealthUnknown
	}
	if !e.queued && t.needsReplication(e) {
		e.queued = true
		t.changed = append(t.changed, instance{agent, e.lease})
	}
}

// needsReplication reports whether an owner's state must be replicated. An initial unknown state is not
// replicated, because that would write a change for every owner after each leader change.
func (t *table) needsReplication(e *entry) bool {
	if e.token == 0 || e.known && e.state == e.replicated {
		return false
	}
	return e.state != hawser.HealthUnknown || e.known
}

// takeChanges dequeues at most limit changes that are due, and reports whether more may remain. If
// a change is not due yet or its proposal fails, the next full check queues it again.
func (t *table) takeChanges(now time.Time, limit int) (changes []claim.HealthChange, more bool) {
	for i, c := range t.changed {
		if len(changes) == limit {
			t.changed = slices.Delete(t.changed, 0, i)
			return changes, true
		}
		e := t.find(c.agent, c.lease)
		if e == nil {
			continue
		}
		e.queued = false
		if t.needsReplication(e) && e.isDue(now) {
			changes = append(changes, claim.HealthChange{Agent: c.agent, Token: e.token, State: e.state, Reason: e.reason(now)})
		}
	}
	t.changed = t.changed[:0]
	return changes, false
}

// isDue reports whether a change of the instance's health state may be written to the Raft log now.
func (e *entry) isDue(now time.Time) bool {
	return !e.known || e.replicated.Worse(e.state) != e.replicated || now.Sub(e.replicatedAt) >= minChangeInterval
}

// reason returns the reason for the instance's state.
func (e *entry) reason(now time.Time) string {
	if e.state == hawser.HealthUnknown {
		return "no report for " + now.Sub(e.at).Round(time.Second).String()
	}
	return truncateReason(strings.Join(e.evaluator.Verdict(now).Reasons, "; "))
}

// markReplicated records that the given changes of instance health have been written to the Raft
// log.
func (t *table) markReplicated(changes []claim.HealthChange, now time.Time) {
	for i := range changes {
		for _, e := range t.agents[changes[i].Agent] {
			if e.token == changes[i].Token {
				e.replicated, e.known, e.replicatedAt = changes[i].State, true, now
			}
		}
	}
}

// reevaluate re-evaluates the instances of the given agents, and drops those that have not reported for a
// minute.
func (t *table) reevaluate(agents []hawser.AgentID, now time.Time) {
	for _, agent := range agents {
		for _, e := range slices.Clone(t.agents[agent]) {
			if now.Sub(e.at) > dropAfter {
				t.forget(agent, e.lease)
				continue
			}
			t.updateState(agent, e, now)
		}
	}
}

// fit adjusts the number of health check results kept per instance, so that the table stays within
// its memory budget.
func (t *table) fit() {
	switch {
	case t.used > memoryBudget*9/10:
		t.keep = max(minKept, t.keep*3/4)
	case t.used < memoryBudget/2:
		t.keep = min(maxKept, t.keep*4/3+1)
	}
}

// granted records that an instance has become the owner of its agent.
func (t *table) granted(agent hawser.AgentID, lease hawser.LeaseID, token uint64) {
	if e := t.find(agent, lease); e != nil {
		e.token, e.known, e.wait = token, false, serviceWait{}
	}
}

// saved records that an agent's owner has saved it.
func (t *table) saved(agent hawser.AgentID, now time.Time) {
	for _, e := range t.agents[agent] {
		if e.token != 0 {
			e.saved = now
		}
	}
}

// forget drops an instance of an agent.
func (t *table) forget(agent hawser.AgentID, lease hawser.LeaseID) {
	list := t.agents[agent]
	i := slices.IndexFunc(list, func(e *entry) bool { return e.lease == lease })
	if i < 0 {
		return
	}
	t.drop(agent, i)
	agents := t.leases[lease]
	if k := slices.Index(agents, agent); k >= 0 {
		agents = slices.Delete(agents, k, k+1)
	}
	if len(agents) == 0 {
		delete(t.leases, lease)
		return
	}
	t.leases[lease] = agents
}

func (t *table) drop(agent hawser.AgentID, i int) {
	list := t.agents[agent]
	t.used -= list[i].size
	if len(list) == 1 {
		delete(t.agents, agent)
		return
	}
	t.agents[agent] = slices.Delete(list, i, i+1)
}

// forgetLease drops all instances under a lease.
func (t *table) forgetLease(lease hawser.LeaseID) {
	for _, agent := range t.leases[lease] {
		if i := slices.IndexFunc(t.agents[agent], func(e *entry) bool { return e.lease == lease }); i >= 0 {
			t.drop(agent, i)
		}
	}
	delete(t.leases, lease)
}

// claimTransfer is a pending transfer of an agent from its owner to a waiting instance.
type claimTransfer struct {
	agent  hawser.AgentID
	token  uint64
	to     hawser.LeaseID
	reason string
}

// dueTransfers returns the transfers that are due among the given agents. An agent is transferred
// if a healthy instance is waiting, and the owner has opted in, is unhealthy and shows no recent
// sign of recovery.
func (t *table) dueTransfers(agents []hawser.AgentID, now time.Time) []claimTransfer {
	var list []claimTransfer
	for _, agent := range agents {
		entries := t.agents[agent]
		for _, e := range entries {
			if !e.report.Yield || e.token == 0 || e.state != hawser.HealthUnhealthy || e.isRecovering(now) || now.Sub(e.tried) < handoverPause {
				continue
			}
			if to := healthyWaiter(entries, now); to != nil {
				e.tried = now
				list = append(list, claimTransfer{agent, e.token, to.lease, e.reason(now)})
			}
		}
	}
	return list
}

// isRecovering reports whether an unhealthy instance shows a sign of recovery. The instance's
// newest health report must show no problem. If the instance is unhealthy because it has completed
// no step for too long, it must also have saved since its last step.
func (e *entry) isRecovering(now time.Time) bool {
	v := e.evaluator.Verdict(now)
	switch {
	case e.report.Problem != "" || v.Failures > 0:
		return false
	case e.report.Limit > 0 && v.Idle > e.report.Limit:
		return e.saved.After(now.Add(-v.Idle))
	}
	return true
}

// healthyWaiter returns a healthy waiting instance that has reported recently, or nil.
func healthyWaiter(entries []*entry, now time.Time) *entry {
	for _, e := range entries {
		if e.token == 0 && e.state == hawser.HealthHealthy && now.Sub(e.at) < maxReportAge {
			return e
		}
	}
	return nil
}

// describe returns the instances of an agent. Waiting instances come last.
func (t *table) describe(agent hawser.AgentID, now time.Time, results bool) []hawser.InstanceHealth {
	entries := slices.SortedFunc(slices.Values(t.agents[agent]), func(a, b *entry) int {
		return cmp.Or(cmp.Compare(b.token, a.token), slices.Compare(a.lease[:], b.lease[:]))
	})
	list := make([]hawser.InstanceHealth, 0, min(len(entries), maxDescribed))
	for _, e := range entries[:min(len(entries), maxDescribed)] {
		v := e.evaluator.Verdict(now)
		h := hawser.InstanceHealth{
			Agent: agent, Lease: e.lease, Token: e.token, State: e.state, Reasons: v.Reasons, Trend: v.Trend, Age: now.Sub(e.at), Idle: v.Idle, Report: e.report,
		}
		if e.state == hawser.HealthUnknown && now.Sub(e.at) > unknownAfter {
			h.Reasons = []string{e.reason(now)}
		}
		if results {
			for _, r := range e.evaluator.Results() {
				h.Results = append(h.Results, hawser.HealthResult{Age: now.Sub(r.At), Problem: r.Problem, Took: r.Took})
			}
		}
		list = append(list, h)
	}
	return list
}
