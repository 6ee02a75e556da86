// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/jepsen/known"
)

// Claim: while tenants have unequal backlogs, and their limits are changed and removed, no claim exceeds
// a current limit, no lease stays unused while a current limit allows a claim, and keys take turns.
func TestQueues_TenantsWithChangingLimits(t *testing.T) {
	list, err := known.Load("fsm")
	if err != nil {
		t.Fatal(err)
	}
	m := &tenantModel{
		queueTester: newQueueTester(t, table.Level5), rng: rand.New(rand.NewPCG(testutil.Seed(t), 2)), known: list, excused: map[string]int{},
	}
	for i := range 5 {
		m.tenants = append(m.tenants, &modelTenant{key: fmt.Sprint("tenant", i), passed: map[string]int{}})
		m.change(m.tenants[i])
	}
	for range 1000 {
		m.stamp += 1 + m.rng.Int64N(2e7)
		switch k, n := pick(m.rng, m.tenants...), m.rng.IntN(100); {
		case n < 12 && len(k.waiting) < 6:
			m.enqueue(k, pick(m.rng, 1, 1, 3, 12))
		case n >= 12 && n < 17:
			m.change(k)
		case n >= 17 && n < 55:
			m.claim(1 + m.rng.IntN(2))
		case n >= 55 && len(m.running) > 0:
			m.finish(m.rng.IntN(len(m.running)))
		}
	}
	t.Logf("%d claims; known failures: %v", m.claims, m.excused)
	if m.claims < 25 {
		t.Errorf("only %d agents were claimed", m.claims)
	}
	fsm.CheckStore(t, m.m)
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
	known   known.List
	// excused counts the violations of each known failure.
	excused map[string]int
}

// modelTenant is a limit key with its current limit. A zero concurrency or interval sets no bound.
type modelTenant struct {
	key         string
	concurrency int
	interval    time.Duration
	// waiting lists the unclaimed agents, oldest first.
	waiting []waitingAgent
	running int
	// lastStart is the time of the last claim, and lastRatedStart of the last claim under the current rate.
	// intervalsEnd is the time by which the intervals of all claims have ended, each at the rate of its time.
	lastStart, lastRatedStart, intervalsEnd int64
	// passed counts the claims of each other key since this key could have had a claim. allowedSince is
	// the time of the first of those claims.
	passed       map[string]int
	allowedSince int64
}

type waitingAgent struct {
	name string
	due  int64
}

func (k *modelTenant) hasLimit() bool { return k.concurrency != 0 || k.interval != 0 }

func (k *modelTenant) isFull() bool { return k.concurrency != 0 && k.running >= k.concurrency }

// isAllowed reports whether the key has an agent that its current limit allows at the time now.
func (k *modelTenant) isAllowed(now int64) bool {
	return len(k.waiting) > 0 && !k.isFull() && now >= k.lastStart+int64(k.interval)
}

// facts describes a key that waits although its current limit has allowed a claim since the given time.
func (k *modelTenant) facts(since int64) []string {
	if k.interval != 0 && since < k.intervalsEnd {
		return []string{"within-old-interval"}
	}
	return nil
}

// violate fails the test, unless the violation is a known failure.
func (m *tenantModel) violate(check string, facts []string, format string, args ...any) {
	m.t.Helper()
	name := m.known.Match(check, facts)
	if name == "" {
		m.t.Fatalf("%s %v: %s", check, facts, fmt.Sprintf(format, args...))
	}
	m.excused[name]++
}

// save makes an agent due under its tenant's current limit.
func (m *tenantModel) save(k *modelTenant, name string) {
	m.stamp++
	m.do(m.saving(name, "hawser.queue=jobs", "hawser.wake=0", "hawser.limit="+k.key,
		fmt.Sprint("hawser.concurrency=", k.concurrency), fmt.Sprint("hawser.rate=1/", k.interval.Milliseconds())))
	k.waiting = append(k.waiting, waitingAgent{name, m.stamp})
}

func (m *tenantModel) enqueue(k *modelTenant, n int) {
	for range n {
		m.save(k, fmt.Sprintf("jobs/%s/%d", k.key, m.serial))
	}
}

// change draws a new limit, or none, and saves the tenant's backlog with it.
func (m *tenantModel) change(k *modelTenant) {
	k.concurrency, k.interval = pick(m.rng, 0, 1, 2, 4), pick(m.rng, 0, 0, 20*time.Millisecond, 100*time.Millisecond, 2*time.Second)
	backlog := k.waiting
	k.waiting, k.lastRatedStart = nil, 0
	clear(k.passed)
	for _, a := range backlog {
		m.save(k, a.name)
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

func (m *tenantModel) claim(leases int) {
	granted := m.do(m.claiming("jobs", leases, "")).Due
	for _, due := range granted {
		m.grant(m.tenantOf(due), due)
	}
	for _, k := range m.tenants {
		if len(granted) < leases && k.isAllowed(m.stamp) {
			m.violate("progress/current-limit-applies", k.facts(m.stamp), "a lease stays unused, although the limit allows a claim: %+v", *k)
		}
	}
}

// grant checks one claim of the key k, and records it.
func (m *tenantModel) grant(k *modelTenant, due table.DueClaim) {
	if len(k.waiting) == 0 || k.waiting[0].name != due.Agent.Name {
		m.t.Fatalf("%s is not the oldest waiting agent of %+v", due.Agent.Name, *k)
	}
	if k.isFull() || m.stamp < k.lastRatedStart+int64(k.interval) {
		m.violate("limits/current-limit-holds", nil, "%s exceeds the limit at %d: %+v", due.Agent.Name, m.stamp, *k)
	}
	for _, other := range m.tenants {
		if other != k && k.hasLimit() && other.isAllowed(m.stamp) {
			m.pass(other, k)
		}
	}
	k.waiting, k.running = k.waiting[1:], k.running+1
	k.lastStart, k.lastRatedStart, k.intervalsEnd = m.stamp, m.stamp, max(k.intervalsEnd, m.stamp+int64(k.interval))
	clear(k.passed)
	m.running, m.claims = append(m.running, due), m.claims+1
}

// pass records that the key served gets a claim while the key k waits.
func (m *tenantModel) pass(k, served *modelTenant) {
	if len(k.passed) == 0 {
		k.allowedSince = m.stamp
	}
	if k.passed[served.key]++; k.passed[served.key] != maxTurns+1 {
		return
	}
	facts := k.facts(k.allowedSince)
	if served.waiting[0].due <= k.allowedSince {
		facts = append(facts, "behind-older-backlog")
	}
	m.violate("progress/keys-take-turns", facts, "%s gets %d claims while this key waits: %+v", served.key, maxTurns+1, *k)
}
