// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: while tenants have unequal backlogs, their limits are changed and removed, and their claims end
// without a save, no claim exceeds a current limit, no lease stays unused while a current limit allows
// a claim, and keys take turns.
func TestQueues_TenantsWithChangingLimits(t *testing.T) {
	m := &tenantModel{
		queueTester: newQueueTester(t, fsm.MaxLevel), rng: rand.New(rand.NewPCG(testutil.Seed(t), 2)),
		saved: map[string]int64{}, expired: map[string]int64{},
	}
	for i := range 5 {
		m.tenants = append(m.tenants, &modelTenant{key: fmt.Sprint("tenant", i), passed: map[string]int{}})
		m.change(m.tenants[i])
	}
	for range 1000 {
		m.stamp += 1000 + m.rng.Int64N(2e7)
		switch k, n := pick(m.rng, m.tenants...), m.rng.IntN(100); {
		case n < 12 && len(k.waiting) < 6:
			m.enqueue(k, pick(m.rng, 1, 1, 3, 12))
		case n >= 12 && n < 17:
			m.change(k)
		case n >= 17 && n < 55:
			m.claim(pick(m.rng, 1, 1, 2, 8))
		case n >= 55 && n < 67:
			m.overload(k)
		case n >= 67 && len(m.running) > 0:
			m.finish(m.rng.IntN(len(m.running)))
		}
	}
	if m.claims < 25 {
		t.Errorf("only %d agents were claimed", m.claims)
	}
	fsm.CheckStore(t, m.m)
}

// Claim: a key whose agent is released without progress waits for the other keys, from level 6 on.
// Nodes of 0.4.0 grant that agent again at once, so level 5 must too.
func TestQueues_TurnAfterRelease(t *testing.T) {
	for name, c := range map[string]releaseCase{
		"released":       {},
		"expired":        {term: 1},
		"outdated limit": {definition: "new"},
		"changed limit":  {isChanged: true},
		"postponed":      {isChanged: true, isPostponed: true},
		"second agent":   {hasSecond: true},
	} {
		for level, want := range map[uint32]string{table.Level5: "a a a a", table.Level6: "a b a b"} {
			if got := c.claimKeys(newQueueTester(t, level)); got != want {
				t.Errorf("%s, level %d: claimed the keys %s, want %s", name, level, got, want)
			}
		}
	}
}

// releaseCase describes how an agent of the key a is claimed and released, while the key b has a backlog.
type releaseCase struct {
	// term is 0 if the owner ends each lease. Otherwise the lease expires.
	term uint64
	// definition identifies the worker's limit.
	definition string
	// isChanged is set if the agent gets another limit after each release.
	isChanged bool
	// isPostponed is set if the owner postpones the agent. The next save ends the postponement.
	isPostponed bool
	// hasSecond is set if the key has a second agent, which another client claims briefly before each release.
	hasSecond bool
}

// claimKeys returns the keys of the first four claims.
func (c releaseCase) claimKeys(q *queueTester) string {
	do := func(command fsm.Command) fsm.Result {
		q.stamp += 1000
		return q.do(command)
	}
	save := func(name, definition string, concurrency int) {
		s := q.saving("jobs/"+name, "hawser.queue=jobs", "hawser.wake=0", "hawser.limit="+name[:1],
			"hawser.limit-definition="+definition, fmt.Sprint("hawser.concurrency=", concurrency))
		s.Force = true
		do(s)
	}
	save("a/1", "old", 1)
	do(q.sending("jobs/a/1")) // the agent is due since this message, even after a save
	if c.hasSecond {
		save("a/2", "old", 1)
	}
	for _, name := range []string{"b/1", "b/2", "b/3"} {
		save(name, "new", 4)
	}
	var keys []string
	for i := range 4 {
		claiming := q.claiming("jobs", 1, "")
		claiming.Topics[0].Definition = c.definition
		due := do(claiming).Due[0]
		if c.hasSecond {
			q.claimBriefly("jobs/a/2")
		}
		if c.isPostponed {
			do(&queue.Postpone{Agent: due.Agent, Fence: q.fence(due.Agent.Name), Delay: time.Second})
		}
		do(&claim.EndLease{Lease: due.Lease, Term: c.term})
		if c.isChanged {
			save("a/1", "old", 2+i)
		}
		keys = append(keys, strings.Split(due.Agent.Name, "/")[1])
	}
	return strings.Join(keys, " ")
}

// claimBriefly claims an agent without its queue, and releases it.
func (q *queueTester) claimBriefly(name string) {
	lease := q.newLease()
	q.do(&claim.OpenLease{Lease: lease, Instance: "other", TTL: time.Minute})
	q.do(&claim.Acquire{Resource: claim.Of(agentID(name)), Lease: lease})
	q.do(&claim.EndLease{Lease: lease})
}

// maxTurns is the number of claims that one key may get while another key waits.
const maxTurns = 2

// tenantModel applies random commands for several tenants, and checks each claim against their current
// limits. Unlike [queueModel], it prescribes no exact order.
type tenantModel struct {
	*queueTester
	rng     *rand.Rand
	tenants []*modelTenant
	running []table.DueClaim
	claims  int
	// saved holds the time of each agent's last save. expired holds the time at which its last claim expired.
	saved, expired map[string]int64
}

// modelTenant is a limit key with its current limit. A zero concurrency or interval sets no bound.
type modelTenant struct {
	key         string
	concurrency int
	interval    time.Duration
	// definition is set if the limit comes from a worker's code. Such a key takes turns even without bounds.
	definition string
	// changed is the time at which the key got its current limit.
	changed int64
	// waiting lists the unclaimed agents, oldest first.
	waiting []string
	running int
	// lastStart is the time of the last claim, and lastRatedStart of the last claim under the current rate.
	lastStart, lastRatedStart int64
	// passed counts the claims of each other key since this key could have had a claim.
	passed map[string]int
}

func (k *modelTenant) hasLimit() bool {
	return k.concurrency != 0 || k.interval != 0 || k.definition != ""
}

func (k *modelTenant) isFull() bool { return k.concurrency != 0 && k.running >= k.concurrency }

// isAllowed reports whether the key has an agent that its current limit allows at the time now.
func (k *modelTenant) isAllowed(now int64) bool {
	return len(k.waiting) > 0 && !k.isFull() && now >= k.lastStart+int64(k.interval)
}

// save makes an agent due under its tenant's current limit.
func (m *tenantModel) save(k *modelTenant, name string) {
	m.stamp++
	s := m.saving(name, "hawser.queue=jobs", "hawser.wake=0", "hawser.limit="+k.key, "hawser.limit-definition="+k.definition,
		fmt.Sprint("hawser.concurrency=", k.concurrency), fmt.Sprint("hawser.rate=1/", k.interval.Milliseconds()))
	s.Force = true // an agent that was released stays fenced
	m.do(s)
	m.saved[name] = m.stamp
	m.wait(k, name)
}

// wait adds an agent to its key's backlog. The agent is due since its last save, or since an earlier expiry.
func (m *tenantModel) wait(k *modelTenant, name string) {
	since := func(name string) int64 { return min(m.saved[name], cmp.Or(m.expired[name], m.stamp)) }
	k.waiting = append(k.waiting, name)
	slices.SortFunc(k.waiting, func(a, b string) int { return cmp.Compare(since(a), since(b)) })
}

func (m *tenantModel) enqueue(k *modelTenant, n int) {
	for range n {
		m.save(k, fmt.Sprintf("jobs/%s/%d", k.key, m.serial))
	}
}

// change draws a new limit, or none, and saves the tenant's backlog with it.
func (m *tenantModel) change(k *modelTenant) {
	k.concurrency, k.interval = pick(m.rng, 0, 1, 2, 4), pick(m.rng, 0, 0, 20*time.Millisecond, 100*time.Millisecond, 2*time.Second)
	k.definition = pick(m.rng, "", "code")
	backlog := k.waiting
	k.waiting, k.lastRatedStart, k.changed = nil, 0, m.stamp
	clear(k.passed)
	for _, name := range backlog {
		m.save(k, name)
	}
}

func (m *tenantModel) tenantOf(due table.DueClaim) *modelTenant {
	key := strings.Split(due.Agent.Name, "/")[1]
	return m.tenants[slices.IndexFunc(m.tenants, func(k *modelTenant) bool { return k.key == key })]
}

func (m *tenantModel) finish(i int) {
	due := m.running[i]
	m.do(m.saving(due.Agent.Name, "hawser.finished=true"))
	m.do(&claim.EndLease{Lease: due.Lease})
	m.tenantOf(due).running--
	m.running = slices.Delete(m.running, i, i+1)
}

// overload acts as a worker that claims an agent several times, and never gets to save it. Meanwhile another
// client may claim agents of the key k by their names, which must neither cost k a turn nor give it one.
func (m *tenantModel) overload(k *modelTenant) {
	isPolled := m.rng.IntN(2) == 0 && k.interval == 0 // under a rate, each claim would count as a start
	for range 1 + m.rng.IntN(2*maxTurns) {
		m.stamp += 1000
		m.claim(1)
		if isPolled && len(k.waiting) > 0 {
			m.stamp += 1000
			m.poll(k, pick(m.rng, k.waiting...))
		}
		if len(m.running) > 0 {
			m.stamp += 1000
			m.release(pick(m.rng, len(m.running)-1, len(m.running)-1, m.rng.IntN(len(m.running))))
		}
	}
}

// poll lets another client claim a waiting agent for a moment.
func (m *tenantModel) poll(k *modelTenant, name string) {
	m.claimBriefly(name)
	delete(m.expired, name)
	k.waiting = slices.DeleteFunc(k.waiting, func(other string) bool { return other == name })
	m.wait(k, name)
}

// release ends a claim without a save, or lets it expire. If the agent's limit is outdated, it finishes
// the agent instead, because the model has one limit for each key.
func (m *tenantModel) release(i int) {
	due := m.running[i]
	k := m.tenantOf(due)
	if m.saved[due.Agent.Name] <= k.changed {
		m.finish(i)
		return
	}
	end := &claim.EndLease{Lease: due.Lease}
	if m.rng.IntN(2) == 0 {
		end.Term, m.expired[due.Agent.Name] = 1, m.stamp
	}
	m.do(end)
	m.wait(k, due.Agent.Name)
	k.running--
	m.running = slices.Delete(m.running, i, i+1)
}

func (m *tenantModel) claim(leases int) {
	granted := m.do(m.claiming("jobs", leases, "")).Due
	for _, due := range granted {
		m.grant(m.tenantOf(due), due)
	}
	for _, k := range m.tenants {
		if len(granted) < leases && k.isAllowed(m.stamp) {
			m.t.Fatalf("a lease stays unused, although the limit allows a claim: %+v", *k)
		}
	}
}

// grant checks one claim of the key k, and records it.
func (m *tenantModel) grant(k *modelTenant, due table.DueClaim) {
	if len(k.waiting) == 0 || k.waiting[0] != due.Agent.Name {
		m.t.Fatalf("%s is not the oldest waiting agent of %+v", due.Agent.Name, *k)
	}
	if k.isFull() || m.stamp < k.lastRatedStart+int64(k.interval) {
		m.t.Fatalf("%s exceeds the limit at %d: %+v", due.Agent.Name, m.stamp, *k)
	}
	for _, other := range m.tenants {
		if other != k && k.hasLimit() && other.isAllowed(m.stamp) {
			if other.passed[k.key]++; other.passed[k.key] > maxTurns {
				m.t.Fatalf("%s gets %d claims while this key waits: %+v", k.key, maxTurns+1, *other)
			}
		}
	}
	k.waiting, k.running = k.waiting[1:], k.running+1
	k.lastStart, k.lastRatedStart = m.stamp, m.stamp
	clear(k.passed)
	delete(m.expired, due.Agent.Name)
	m.running, m.claims = append(m.running, due), m.claims+1
}
