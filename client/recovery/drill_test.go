// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package recovery_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

var (
	drillDuration = flag.Duration("drill.duration", 16*time.Second, "for how long things are done to the agents of TestDrill; they have work for about half as long")
	drillAgents   = flag.Int("drill.agents", 3, "agents of TestDrill")
	drillSeed     = flag.Uint64("drill.seed", 0, "decides the faults of TestDrill, and when they strike; 0 is a fresh one")
)

const (
	badBuild = "a build that crashes on start"
	deadNode = "the leading node of the store killed"
	// crashBound limits the median time from an observed crash to the next process's first step.
	// The limit applies only if there were at least fairCrashes crashes, because the median of
	// fewer crashes is not meaningful.
	crashBound  = 600 * time.Millisecond
	fairCrashes = 10
	// bySelf is the number of steps that an agent must complete after a fault to count as having
	// recovered without its supervisor.
	bySelf = 10
)

// faults lists the faults and how to inject each, in the order of the report. The first two are
// never chosen at random.
var faults = []struct {
	name string
	do   func(ctx context.Context, d *drill, name string) error
	// unseen is true if no supervisor is expected to notice the fault.
	unseen bool
	// bound limits the median time to the next process's first step. 0 means no limit.
	bound time.Duration
}{
	{name: badBuild},
	{name: deadNode, unseen: true},
	{name: "killed (SIGKILL)", do: signals(syscall.SIGKILL), bound: crashBound},
	{name: "crash (SIGABRT)", do: signals(syscall.SIGABRT), bound: crashBound},
	{name: "frozen (SIGSTOP)", do: signals(syscall.SIGSTOP)},
	{name: "the same effect again and again", do: orders("loop")},
	{name: noMemory, do: orders("hog")},
	{name: "corrupt state", unseen: true, do: func(ctx context.Context, d *drill, name string) error {
		_, err := d.cluster.Client().Agent(name).Save(ctx, []byte(`{"N":-1}`), client.Overwrite(), client.Force())
		return err
	}},
}

// noMemory is the fault that exhausts memory. It is injected once per agent, because the agent then
// sheds load and would not exhaust its memory again.
const noMemory = "no memory"

func signals(s syscall.Signal) func(context.Context, *drill, string) error {
	return func(_ context.Context, d *drill, name string) error {
		d.mu.Lock()
		defer d.mu.Unlock()
		return syscall.Kill(d.children[name].PID(), s)
	}
}

func orders(order string) func(context.Context, *drill, string) error {
	return func(ctx context.Context, d *drill, name string) error { return d.checker.order(ctx, name, order) }
}

// drill holds the supervised agents and the faults injected into them.
type drill struct {
	t       *testing.T
	cluster *hawsertest.Cluster
	checker *checkerClient
	steps   int

	mu        sync.Mutex
	children  map[string]*recovery.Child
	decisions map[string][]agent.Decision
	wounds    []injection
	dealt     []int // how often each fault was drawn
}

// injection records one injected fault and its outcome.
type injection struct {
	fault, agent string
	at           time.Time
	// failure is the classification expected from the supervisor, or "" for any.
	failure   string
	detected  time.Duration // time to the decision; 0 if none was needed
	resumed   time.Duration // time until the next process began a step; 0 if there was none
	recovered time.Duration // time to the first new step
	decision  agent.Decision
}

func (d *drill) note(name string) func(agent.Decision) {
	return func(decision agent.Decision) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.decisions[name] = append(d.decisions[name], decision)
	}
}

// run runs an agent under supervision until it is done.
func (d *drill) run(ctx context.Context, name string, builds []recovery.Build) error {
	child, err := recovery.StartProcess(ctx, recovery.Process{Agent: name, Client: d.cluster.Client(), Builds: builds, Grace: 2 * time.Second})
	if err != nil {
		return err
	}
	defer func() { _ = child.Close() }() //nolint:contextcheck // Close takes no context, because it must work after ctx ends
	d.mu.Lock()
	d.children[name] = child
	d.mu.Unlock()
	return recovery.Supervise(ctx, recovery.Config{
		Agent: name, Client: d.cluster.Client(), Subject: child, Limits: recovery.Limits{IdleAfter: 3 * time.Second},
		Attempts: 20, StableFor: 500 * time.Millisecond, Pause: 200 * time.Millisecond, OnDecision: d.note(name), Logger: slog.New(slog.DiscardHandler),
	})
}

// deal picks an agent's next fault at random from the faults used least so far.
func (d *drill) deal(name string, lots *rand.Rand) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	hasShed := slices.ContainsFunc(d.decisions[name], func(made agent.Decision) bool { return made.Action == recovery.Shed.String() })
	var least []int
	for i, f := range faults {
		if f.do == nil || f.name == noMemory && hasShed || len(least) > 0 && d.dealt[i] > d.dealt[least[0]] {
			continue
		}
		if len(least) > 0 && d.dealt[i] < d.dealt[least[0]] {
			least = least[:0]
		}
		least = append(least, i)
	}
	fault := least[lots.IntN(len(least))]
	d.dealt[fault]++
	return fault
}

// hasSeenAll reports whether every kind of fault has been followed by a recovery at least once.
// That takes longer on a busy machine, where an agent may recover before its supervisor acts.
func (d *drill) hasSeenAll() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range faults {
		if f.do != nil && !slices.ContainsFunc(d.wounds, func(w injection) bool { return w.fault == f.name }) {
			return false
		}
	}
	return true
}

// inject injects a fault into an agent and waits for its next step.
func (d *drill) inject(ctx context.Context, name string, lots *rand.Rand) error {
	i := d.deal(name, lots)
	fault := faults[i]
	w := injection{fault: fault.name, agent: name, at: time.Now()}
	known, next := d.before(name)
	err := fault.do(ctx, d, name)
	if errors.Is(err, syscall.ESRCH) { // the agent finished, and its process has exited
		d.mu.Lock()
		d.dealt[i]--
		d.mu.Unlock()
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s, done to %s: %w", fault.name, name, err)
	}
	return d.awaitRecovery(ctx, w, known, next, !fault.unseen)
}

// before is called before a fault is injected. It returns the number of recovery decisions about an
// agent so far, and the number of the first step whose completion would prove that the agent has
// recovered. That step is the one after the step in flight, because the step in flight may complete
// despite the fault.
func (d *drill) before(name string) (known, next int) {
	n, _ := d.checker.count(name)
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.decisions[name]), n + 2
}

// awaitRecovery waits until an agent resumes after a fault, and records the outcome.
func (d *drill) awaitRecovery(ctx context.Context, w injection, known, next int, decides bool) error {
	for limit := time.Now().Add(60 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		n, last := d.checker.count(w.agent)
		if decides && d.decided(&w, known) {
			decides, next = false, n+1
		}
		switch {
		case ctx.Err() != nil, n >= d.steps:
			return nil // the drill is over, or the agent finished first
		case n >= next && !decides:
			w.resumed, w.recovered = d.checker.successor(w.agent, w.at), last.Sub(w.at)
			d.mu.Lock()
			d.wounds = append(d.wounds, w)
			d.mu.Unlock()
			return nil
		case n >= next+bySelf: // the agent recovered without its supervisor, as it does after losing its claim, for example
			d.t.Logf("  %s has got over %s by itself", w.agent, w.fault)
			return nil
		case time.Now().After(limit):
			d.mu.Lock()
			defer d.mu.Unlock()
			return fmt.Errorf("%s does not go on after %s: %d steps, decisions %v", w.agent, w.fault, n, d.decisions[w.agent])
		}
	}
}

// decided reports whether the agent's supervisor has noticed the fault.
func (d *drill) decided(w *injection, known int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, made := range d.decisions[w.agent][known:] {
		if made.Action != "none" && (w.failure == "" || made.Failure == w.failure) {
			w.decision, w.detected = made, made.At.Sub(w.at)
			return true
		}
	}
	return false
}

// killNode kills the store's leader while no other fault is active, and waits until there is a new
// leader and all agents have resumed.
func (d *drill) killNode(ctx context.Context, names []string) {
	next := map[string]int{}
	for _, name := range names {
		_, next[name] = d.before(name)
	}
	began := time.Now()
	node := d.cluster.KillLeader() //nolint:contextcheck // uses the test's context
	d.cluster.Leader()
	detected := time.Since(began)
	var healing sync.WaitGroup
	for _, name := range names {
		healing.Go(func() {
			w := injection{fault: deadNode, agent: name, at: began, detected: detected}
			if err := d.awaitRecovery(ctx, w, 0, next[name], false); err != nil {
				d.t.Error(err)
			}
		})
	}
	healing.Wait()
	d.cluster.Restart(node) //nolint:contextcheck // uses the test's context
}

// Claim: agents that suffer faults reach the same final state as undisturbed agents. The drill
// kills them, freezes them, makes them loop, exhausts their memory, corrupts their state, and gives
// them a build that crashes on start. It also kills nodes of the store. The checker sees every step
// in order, with one idempotency key, under fences that never decrease. Every fault is injected at
// least once. The first node is killed while no other fault is active, to measure recovery times. A
// second node is killed during the other faults.
func TestDrill(t *testing.T) {
	testutil.Long(t)
	seed := *drillSeed
	if seed == 0 {
		seed = testutil.Seed(t)
	}
	rng := rand.New(rand.NewPCG(seed, 1))
	t.Logf("seed %d", seed)
	d := &drill{
		t: t, cluster: hawsertest.StartCluster(t, 3), steps: int(*drillDuration / stepTime / 2),
		children: map[string]*recovery.Child{}, decisions: map[string][]agent.Decision{}, dealt: make([]int, len(faults)),
	}
	good := as("drilled", d.cluster, envSteps+"="+strconv.Itoa(d.steps))
	d.checker = startChecker(t, good.Env)
	// Limit the address space of each process, which reserves most of it at startup.
	good.Name, good.Command = "good", []string{"sh", "-c", `ulimit -v 3000000; exec "$0"`, os.Args[0]}
	good.Env = append(good.Env, envChecker+"="+d.checker.url)
	bad := good
	bad.Name = "bad"
	ctx, cancel := context.WithTimeout(t.Context(), 2**drillDuration+2*time.Minute)
	defer cancel()
	var names []string
	var running, striking sync.WaitGroup
	ends := make([]error, *drillAgents)
	for i := range ends {
		name := fmt.Sprintf("crew/%d", i)
		names = append(names, name)
		builds := []recovery.Build{good}
		if i%5 == 0 {
			builds = []recovery.Build{bad, good}
			w := injection{fault: badBuild, agent: name, at: time.Now(), failure: recovery.FailedDeployment.String()}
			striking.Go(func() {
				if err := d.awaitRecovery(ctx, w, 0, 1, true); err != nil {
					t.Error(err)
				}
			})
		}
		running.Go(func() { ends[i] = d.run(ctx, name, builds) })
	}
	for _, name := range names {
		for n := 0; n == 0 && ctx.Err() == nil; n, _ = d.checker.count(name) {
			sleepUnless(ctx, 10*time.Millisecond)
		}
	}
	d.killNode(ctx, names)
	over := time.Now().Add(*drillDuration)
	// Let an agent work between two faults, for up to 4 s if the drill is long enough.
	pause := min(*drillDuration/32, time.Second)
	for _, name := range names {
		lots := rand.New(rand.NewPCG(rng.Uint64(), 1))
		striking.Go(func() {
			for {
				if sleepUnless(ctx, pause+time.Duration(lots.Int64N(int64(3*pause)))) || time.Now().After(over) && d.hasSeenAll() {
					return
				}
				if n, _ := d.checker.count(name); n >= d.steps-10 {
					return
				}
				if err := d.inject(ctx, name, lots); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	sleepUnless(ctx, *drillDuration/8)
	node := d.cluster.KillLeader()
	sleepUnless(ctx, 3*time.Second)
	d.cluster.Restart(node)
	striking.Wait()
	running.Wait()
	for i, name := range names {
		if ends[i] != nil {
			t.Errorf("%s: %v", name, ends[i])
		}
	}
	v, err := d.checker.verdict(t.Context(), names)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range v.Broken {
		t.Error(b)
	}
	t.Logf("%d agents, %d steps each, %d faults; %d requests repeated under their key, %d refused by their fence", len(names), d.steps, len(d.wounds), v.Repeats, v.Old)
	d.report()
}

// report logs each fault with its evidence, prints a table, and checks the times.
func (d *drill) report() {
	t := d.t
	t.Helper()
	for _, w := range d.wounds {
		if w.decision.Action != "" {
			t.Logf("  %s, %s: %s -> %s; evidence: %s", w.agent, w.fault, w.decision.Failure, w.decision.Action, strings.Join(w.decision.Evidence, "; "))
		}
	}
	table := "\n| fault | times | detected after, median and most | next process at work after | next new step after |\n|---|---|---|---|---|\n"
	for _, f := range faults {
		var detected, resumed, recovered []time.Duration
		for _, w := range d.wounds {
			if w.fault == f.name {
				detected, resumed, recovered = append(detected, w.detected), append(resumed, w.resumed), append(recovered, w.recovered)
			}
		}
		if len(recovered) == 0 {
			t.Errorf("no agent has gone on after %s: the drill says nothing about it", f.name)
			continue
		}
		table += fmt.Sprintf("| %s | %d | %s | %s | %s |\n",
			f.name, len(recovered), spread(detected, "by the agent itself"), spread(resumed, "the same process"), spread(recovered, ""))
		if median := resumed[len(resumed)/2]; f.bound > 0 && len(resumed) >= fairCrashes && (median > f.bound || median == 0) {
			t.Errorf("the next process after %s was at work after %v in the median, more than %v", f.name, median, f.bound)
		}
	}
	t.Log(table)
}

// spread sorts times and formats their median and maximum. It returns none if times is empty.
func spread(times []time.Duration, none string) string {
	slices.Sort(times)
	if times[len(times)-1] == 0 {
		return none
	}
	return fmt.Sprintf("%v, %v", times[len(times)/2].Round(time.Millisecond), times[len(times)-1].Round(time.Millisecond))
}
