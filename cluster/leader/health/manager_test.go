// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/testutil"
)

// fakeMachine holds claims and applies the submitted commands.
type fakeMachine struct {
	mu       sync.Mutex
	holdings map[hawser.AgentID]*hawser.Holding
	// This field lists the replicated health changes, formatted as "agent state (reason)".
	told    []string
	ended   []claim.EndClaim
	refuse  error
	entries int
	// hang makes commands block without a response.
	hang bool
	// stepDown stops the leader's job and waits for it.
	stepDown func()
}

func (f *fakeMachine) Holding(name hawser.Resource) (hawser.Holding, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if h := f.holdings[name.Name]; h != nil {
		return *h, true, nil
	}
	return hawser.Holding{}, false, nil
}

func (f *fakeMachine) Hold(name hawser.Resource, lease hawser.LeaseID) (claim.Hold, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.holdings[name.Name]
	switch {
	case h == nil:
	case h.Holders[0].Lease == lease:
		return claim.Hold{State: claim.HoldGranted, Token: h.Holders[0].Token}, nil
	case slices.ContainsFunc(h.Waiters, func(w hawser.Waiter) bool { return w.Lease == lease }):
		return claim.Hold{State: claim.HoldQueued}, nil
	}
	return claim.Hold{}, nil
}

func (*fakeMachine) Close() error { return nil }

func (f *fakeMachine) submit(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hang {
		f.mu.Unlock()
		<-ctx.Done()
		f.mu.Lock()
		return fsm.Result{}, ctx.Err()
	}
	if f.refuse != nil {
		return fsm.Result{}, f.refuse
	}
	f.entries++
	switch c := c.(type) {
	case *claim.SetHealth:
		for _, h := range c.Changes {
			f.holdings[h.Agent].Holders[0].Health = h.State
			line := h.Agent.Name + " " + h.State.String()
			if h.Reason != "" {
				line += " (" + h.Reason + ")"
			}
			f.told = append(f.told, line)
		}
	case *claim.EndClaim:
		f.ended = append(f.ended, *c)
	}
	return fsm.Result{}, nil
}

func (f *fakeMachine) news() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	told := f.told
	f.told = nil
	return told
}

func agentOf(name string) hawser.AgentID { return hawser.AgentID{Namespace: "default", Name: name} }

func leaseOf(name string) (id hawser.LeaseID) {
	copy(id[:], name)
	return id
}

// own makes the instance "owner of NAME" the owner of the named agent, and adds the instances in
// waiting as its waiters.
func (f *fakeMachine) own(name string, waiting ...string) {
	h := &hawser.Holding{Holders: []hawser.Holder{{Lease: leaseOf("owner of " + name), Instance: "owner", Token: hawser.NewToken(1, 7)}}}
	for _, w := range waiting {
		h.Waiters = append(h.Waiters, hawser.Waiter{Lease: leaseOf(w), Instance: w})
	}
	f.holdings[agentOf(name)] = h
}

// start returns a leading manager. Call it in a synctest bubble.
func start(t *testing.T) (*Manager, *fakeMachine) {
	t.Helper()
	f := &fakeMachine{holdings: map[hawser.AgentID]*hawser.Holding{}, stepDown: func() {}}
	m := New(Config{Self: "n1", View: func() (View, error) { return f, nil }})
	m.lead(t, f, 3)
	return m, f
}

// lead makes the manager lead in a term, until the next term or the end of the test.
func (m *Manager) lead(t *testing.T, f *fakeMachine, term uint64) {
	t.Helper()
	f.stepDown()
	m.apply(&fsm.LeaderStart{Term: term, Node: "n1"}, fsm.Result{})
	ctx, cancel := context.WithCancel(t.Context())
	var job sync.WaitGroup
	job.Go(func() { m.Run(ctx, leader.Term{Number: term, Submit: f.submit, Logger: slog.New(slog.DiscardHandler)}) })
	f.stepDown = func() { cancel(); job.Wait() }
}

func (m *Manager) apply(c fsm.Command, res fsm.Result) {
	m.OnApplied([]fsm.Applied{{Commands: []fsm.Command{c}, Results: []fsm.Result{res}}})
}

// report returns a report from an agent's owner.
func report(name, problem string) Report {
	return Report{
		Agent: agentOf(name), Lease: leaseOf("owner of " + name), Problem: problem,
	}
}

// waits returns a report from an instance that waits for the agent.
func waits(name, instance, problem string) Report {
	r := report(name, problem)
	r.Lease, r.Waiting = leaseOf(instance), true
	return r
}

// each sends one report per second for each character of results: "." is a success and "x" is a
// failure.
func (m *Manager) each(results string, f func(problem string) []Report) {
	for _, c := range results {
		problem := ""
		if c == 'x' {
			problem = "broken"
		}
		m.Record(f(problem))
		time.Sleep(time.Second)
	}
}

func expect(t *testing.T, f *fakeMachine, want ...string) {
	t.Helper()
	synctest.Wait()
	if got := f.news(); len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
		t.Errorf("the log was told %q, want %q", got, want)
	}
}

// Claim: the leader replicates a health state only when it changes. Three consecutive failures make
// an owner unhealthy immediately, ten good results make the owner healthy, and an unchanged state
// is not replicated again.
func TestManager_ReplicatesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		one := func(problem string) []Report { return []Report{report("a", problem)} }
		m.each(".........", one) // nine good results are not enough to make the owner healthy
		expect(t, f)
		m.each(".", one)
		expect(t, f, "a healthy")
		m.each("....................", one)
		expect(t, f)
		m.each("xx", one)
		expect(t, f, "a degrading")
		m.each("x", one)
		expect(t, f, "a unhealthy (3 failures in a row: broken)")
		m.each(".", one) // the tenth good result makes the owner healthy, but the leader replicates an improvement only after a delay
		expect(t, f)
		m.each(".....", one)
		expect(t, f, "a healthy")
	})
}

// Claim: a new leader reports every health state as unknown, and does not replicate states that the
// log already has. It marks an owner as unhealthy only after it has itself seen enough consecutive
// failures.
func TestManager_NewLeaderKnowsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		one := func(problem string) []Report { return []Report{report("a", problem)} }
		m.each("..........", one)
		expect(t, f, "a healthy")
		m.each("xx", one)
		expect(t, f, "a degrading")
		m.lead(t, f, 4)
		if got := m.State(agentOf("a"), leaseOf("owner of a")); got != hawser.HealthUnknown {
			t.Errorf("after a change of the leader: %s", got)
		}
		m.each("xx", one)
		expect(t, f)
		m.each("x", one)
		expect(t, f, "a unhealthy (3 failures in a row: broken)")
		before := f.entries
		m.lead(t, f, 5)
		m.each("xxx", one)
		expect(t, f)
		if f.entries != before {
			t.Errorf("%d entries for what is known", f.entries-before)
		}
		m.apply(&fsm.LeaderStart{Term: 6, Node: "n2"}, fsm.Result{})
		m.each("xxx", one)
		if m.Agent(agentOf("a")) != nil || m.List("default", "", "", 10) != nil {
			t.Error("one that does not lead knows something")
		}
	})
}

// Claim: a leader that steps down while a health change is being recorded records nothing more.
// When it leads again, it evaluates all instances from scratch.
func TestManager_StepsDownInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		one := func(problem string) []Report { return []Report{report("a", problem)} }
		f.hang = true
		m.each("xxx", one)
		f.stepDown()
		f.hang = false
		m.each("xxxxxxxxxxxx", one)
		expect(t, f)
		m.lead(t, f, 4)
		m.each("xx", one)
		expect(t, f)
		m.each("x", one)
		expect(t, f, "a unhealthy (3 failures in a row: broken)")
	})
}

// Claim: an instance that stops reporting is unknown after 10 s, and dropped after a minute. It is
// dropped immediately when its lease or its claim ends.
func TestManager_Silence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		one := func(problem string) []Report { return []Report{report("a", problem)} }
		m.each("..........", one)
		expect(t, f, "a healthy")
		time.Sleep(9 * time.Second)
		expect(t, f)
		time.Sleep(3 * time.Second)
		expect(t, f, "a unknown (no report for 11s)")
		if list := m.Agent(agentOf("a")); len(list) != 1 || list[0].State != hawser.HealthUnknown || list[0].Reasons[0] != "no report for 13s" {
			t.Errorf("%+v", list)
		}
		time.Sleep(time.Minute)
		if list := m.Agent(agentOf("a")); len(list) != 0 {
			t.Errorf("not forgotten: %+v", list)
		}
		for name, end := range map[string]func(){
			"lease": func() { m.apply(&claim.EndLease{Lease: leaseOf("owner of a")}, fsm.Result{}) },
			"claim": func() {
				m.apply(&history.Save{}, fsm.Result{Events: []hawser.Event{{Kind: hawser.EventClaimEnded, Name: agentOf("a"), Lease: leaseOf("owner of a")}}})
			},
			"release": func() {
				m.apply(&claim.Release{Resource: hawser.Resource{Kind: hawser.ResourceClaim, Name: agentOf("a")}, Lease: leaseOf("owner of a")}, fsm.Result{Released: true})
			},
			"import": func() { m.apply(&history.ImportStart{}, fsm.Result{}) },
		} {
			m.each(".", one)
			if end(); len(m.Agent(agentOf("a"))) != 0 || m.table.used != 0 || len(m.table.leases) != 0 {
				t.Errorf("%s: something is left: %+v", name, m.table)
			}
		}
	})
}

// Claim: an owner that makes no progress within its own limit is unhealthy, unless it has reported
// that it is waiting.
func TestManager_Progress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		steps, waiting := uint64(0), false
		one := func(string) []Report {
			r := report("a", "")
			r.Steps, r.Waiting, r.Limit = steps, waiting, 5*time.Second
			return []Report{r}
		}
		m.each("..........", one)
		expect(t, f, "a unhealthy (no step for 6s, more than 5s)")
		steps++
		m.each(".....", one)
		waiting = true
		m.each("..........", one)
		expect(t, f, "a healthy")
		waiting, steps = false, steps+1
		m.each(".....", one)
		expect(t, f)
		m.each("..", one)
		expect(t, f, "a unhealthy (no step for 6s, more than 5s)")
	})
}

// Claim: an agent is transferred from an unhealthy owner that has opted in to a healthy waiting
// instance, and never to an unhealthy one. A recent sign of life vetoes the transfer.
func TestManager_HandsOver(t *testing.T) {
	for name, c := range map[string]struct {
		results  string // the owner's reports: "." is a success and "x" is a failure
		passive  string // the problem that the waiting instance reports
		yield    bool
		stalled  bool
		saves    bool
		handover bool
	}{
		"asked for":                 {results: "...........xxx", yield: true, handover: true},
		"not asked for":             {results: "...........xxx"},
		"two failures":              {results: "...........xx", yield: true},
		"nobody is better":          {results: "...........xxx", passive: "ill", yield: true},
		"good again":                {results: "x.x.x.x.x.", yield: true},
		"stalled":                   {results: "...........", stalled: true, yield: true, handover: true},
		"stalled, but it has saved": {results: "...........", stalled: true, saves: true, yield: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, f := start(t)
				f.own("a", "passive")
				m.each("..........", func(string) []Report { return []Report{waits("a", "passive", c.passive)} })
				steps := uint64(0)
				m.each(c.results, func(problem string) []Report {
					r := report("a", problem)
					if r.Yield = c.yield; c.stalled {
						r.Limit = 5 * time.Second
					}
					if c.saves {
						m.apply(&history.Save{}, fsm.Result{Events: []hawser.Event{{Kind: hawser.EventVersionSaved, Name: agentOf("a")}}})
					}
					r.Steps = steps
					return []Report{r, waits("a", "passive", c.passive)}
				})
				synctest.Wait()
				if got := len(f.ended) > 0; got != c.handover {
					t.Fatalf("handed over: %+v, want %t", f.ended, c.handover)
				}
				if c.handover && (f.ended[0].To != "passive" || f.ended[0].Epoch != 7 || f.ended[0].Agent != agentOf("a") || len(f.ended) != 1) {
					t.Errorf("%+v", f.ended)
				}
			})
		})
	}
}

// Claim: the leader proposes a health change again if it failed to record the change. A pause of
// the leader's process does not make an instance count as having stopped reporting.
func TestManager_Retries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a")
		f.refuse = hawser.ErrUnavailable
		one := func(problem string) []Report { return []Report{report("a", problem)} }
		m.each("xxxx", one)
		expect(t, f)
		f.mu.Lock()
		f.refuse = nil
		f.mu.Unlock()
		m.each("x", one)
		expect(t, f, "a unhealthy (5 failures in a row: broken)")
		if last := m.check(time.Now().Add(-20 * time.Second)); last.IsZero() || m.State(agentOf("a"), leaseOf("owner of a")) != hawser.HealthUnhealthy {
			t.Error("it is silent after a pause")
		}
	})
}

// Claim: the table stays within its memory budget. With many instances it keeps fewer results for
// each, and finally rejects new instances.
func TestTable_Budget(t *testing.T) {
	testutil.Medium(t)
	tb := newTable(1)
	now := time.Unix(1_700_000_000, 0)
	tb.keep = minKept // simulate that memory pressure has lowered the number of results kept per instance to the minimum
	r := report("a", "")
	for i := range hawser.MaxMetrics {
		r.Metrics = append(r.Metrics, hawser.Metric{Name: fmt.Sprintf("%064d", i)})
	}
	for i := 0; tb.refused == 0; i++ {
		r.Agent.Name, r.Lease = fmt.Sprint(i), leaseOf(fmt.Sprint(i))
		tb.record(&r, 1, now)
	}
	if n := len(tb.agents); n < 25_000 || tb.used > memoryBudget+entrySize*2 {
		t.Errorf("%d instances in %d bytes", n, tb.used)
	}
	few := newTable(1)
	for i := range 10_000 {
		r := report(fmt.Sprint(i), "")
		r.Lease = leaseOf(fmt.Sprint(i))
		for range 150 {
			few.record(&r, 1, now)
		}
	}
	few.fit()
	if few.keep != maxKept || few.used > memoryBudget || len(few.find(agentOf("1"), leaseOf("1")).evaluator.Results()) != maxKept {
		t.Errorf("of 10,000: %d results are kept, in %d bytes", few.keep, few.used)
	}
}

// Claim: reports from a lease that neither owns nor awaits the agent are ignored. A waiter that is
// granted the agent becomes its owner.
func TestManager_IgnoresUnrelatedLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		f.own("a", "passive")
		m.Record([]Report{report("a", ""), waits("a", "passive", ""), waits("a", "stranger", ""), report("nobody's", "")})
		if n := len(m.Agent(agentOf("a"))); n != 2 || len(m.Agent(agentOf("nobody's"))) != 0 {
			t.Errorf("%d instances", n)
		}
		ended := hawser.Event{Kind: hawser.EventClaimEnded, Name: agentOf("a"), Lease: leaseOf("owner of a")}
		granted := hawser.Event{Kind: hawser.EventClaimGranted, Name: agentOf("a"), Lease: leaseOf("passive"), Token: 9}
		m.apply(&claim.EndLease{Lease: leaseOf("owner of a")}, fsm.Result{Events: []hawser.Event{ended, granted}})
		if list := m.Agent(agentOf("a")); len(list) != 1 || list[0].Token != 9 {
			t.Errorf("%+v", list)
		}
	})
}

// Claim: instances are listed by the names of their agents, page by page, the owner first.
func TestManager_Lists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := start(t)
		for _, name := range []string{"crew/b", "crew/a", "crewman", "other"} {
			f.own(name, "passive")
			m.Record([]Report{waits(name, "passive", ""), report(name, "broken")})
		}
		var names []string
		for _, h := range m.List("default", "crew", "crew/a", 10) {
			names = append(names, fmt.Sprintf("%s/%t", h.Agent.Name, h.Token != 0))
		}
		if want := []string{"crew/b/true", "crew/b/false"}; !reflect.DeepEqual(names, want) {
			t.Errorf("%q, want %q", names, want)
		}
		if n := len(m.List("default", "", "", 2)); n != 4 {
			t.Errorf("%d instances of two agents", n)
		}
		if list := m.Agent(agentOf("other")); len(list) != 2 || len(list[0].Results) != 1 || list[0].Results[0].Problem != "broken" || list[0].Trend.Sample != 1 {
			t.Errorf("%+v", list)
		}
		if counts := m.Counts(); counts[hawser.HealthUnknown] != 8 {
			t.Errorf("%v", counts)
		}
	})
}

// Claim: a listing of thousands of agents contains each one once, even if some are dropped between
// pages. A scan of all agents releases the lock after each small batch, because the responses to
// all saves wait for that lock.
func TestManager_ManyAgents(t *testing.T) {
	const agents, page = 3000, 100
	m, now := New(Config{}), time.Now()
	m.table = newTable(1)
	for i := range agents {
		r := report(fmt.Sprintf("crew/%04d", i), "")
		m.table.record(&r, uint64(i+1), now)
	}
	listed, last := 0, ""
	for n := page; n == page; {
		found := m.List("default", "crew", last, page)
		for _, h := range found {
			if h.Agent.Name <= last {
				t.Fatalf("%s after %s", h.Agent.Name, last)
			}
			last = h.Agent.Name
		}
		n = len(found)
		listed += n
		at := 0
		if _, err := fmt.Sscanf(last, "crew/%d", &at); err != nil {
			t.Fatal(err)
		}
		gone := agentOf(fmt.Sprintf("crew/%04d", at+5)) // an agent on the next page
		m.table.forget(gone, leaseOf("owner of "+gone.Name))
	}
	if left := len(m.table.agents); listed != left || left == agents {
		t.Errorf("%d agents were listed, %d are left", listed, left)
	}
	looked := 0
	m.forEachBatch(func(_ *table, agents []hawser.AgentID) {
		if looked += len(agents); len(agents) > lockBatchSize {
			t.Errorf("%d agents in one go", len(agents))
		}
	})
	if looked != len(m.table.agents) {
		t.Errorf("looked at %d agents of %d", looked, len(m.table.agents))
	}
}

func BenchmarkNote(b *testing.B) {
	tb := newTable(1)
	reports := make([]Report, 10_000)
	for i := range reports {
		reports[i] = report(fmt.Sprint(i), "")
		reports[i].Lease = leaseOf(fmt.Sprint(i))
	}
	now := time.Now()
	b.ReportAllocs()
	for i := range b.N {
		now = now.Add(100 * time.Microsecond)
		tb.record(&reports[i%len(reports)], 1, now)
	}
}
