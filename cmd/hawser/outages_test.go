// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	outagesDuration = flag.Duration("outages.duration", 12*time.Second, "for how long TestOutages makes trouble")
	outagesAgents   = flag.Int("outages.agents", 6, "agents of TestOutages")
	outagesSeed     = flag.Uint64("outages.seed", 0, "decides the troubles of TestOutages; 0 is a fresh one")
	outagesReport   = flag.String("outages.report", "", "judge how soon agents go on, and write a report to this file")
)

const (
	crewShops = 3
	// crewProcesses is the number of processes that share all agents without a dedicated process.
	crewProcesses = 3
	// soonAfter is the time within which an agent must resume after a fault ends.
	soonAfter = 5 * time.Second
	// crewTimeout limits the wait for an event that must happen, even on a busy machine.
	crewTimeout = 2 * time.Minute
)

// outageRun holds the state of one run of TestOutages: a group of agents, and the faults that are
// applied to them.
type outageRun struct {
	t     *testing.T
	store *cmdtest.Cluster
	conn  *client.Client
	shops []*shop
	lots  *rand.Rand
	// callers lists the agents that send orders, and scribes lists the agents that record those
	// orders. Caller i sends its orders to shops[i%3]. Each agent in callers[:alone] runs in its
	// own supervised process. The other callers share processes.
	callers, scribes []string
	alone            int
	env              []string
	logs             string
	crew             []*crewProcess

	mu       sync.Mutex // guards all below
	troubles []trouble
	odd      []string
	loads    []float64 // periodic samples of the machine's load
}

// crewProcess controls a process that runs agents. After a restart, it refers to the new process.
type crewProcess struct {
	name string
	// agent is the name of the agent if the process runs only one agent, or "" if several agents
	// share the process.
	agent string
	pid   func() int
	// start starts a process that several agents share, and await waits for the process to exit.
	start func() error
	await func() error
}

func (p *crewProcess) signal(s syscall.Signal) error { return syscall.Kill(p.pid(), s) }

func (o *outageRun) failf(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.odd = append(o.odd, fmt.Sprintf(format, args...))
}

// Write receives the output of the agents' processes, and reports each line as a test failure. A
// process writes output only when an agent has ended.
func (o *outageRun) Write(line []byte) (int, error) {
	o.failf("%s", strings.TrimSpace(string(line)))
	return len(line), nil
}

func (o *outageRun) shopOf(caller int) *shop    { return o.shops[caller%crewShops] }
func (o *outageRun) scribeOf(caller int) string { return o.scribes[caller%len(o.scribes)] }
func (o *outageRun) lineOf(caller int) string {
	return o.callers[caller] + " " + o.shopOf(caller).url() + " " + o.scribeOf(caller)
}

// during calls f, and records that a fault affected the given agents during the call. If atOnce is
// true, other processes take over immediately, so the fault is recorded with no duration.
func (o *outageRun) during(kind string, agents []string, atOnce bool, f func()) {
	tr := trouble{kind: kind, agents: agents, from: time.Now()}
	f()
	if tr.to = time.Now(); atOnce {
		tr.to = tr.from
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.troubles = append(o.troubles, tr)
}

// startShared starts one process that runs all those agents that have no process of their own.
func (o *outageRun) startShared(name string) error {
	lines := slices.Clone(o.scribes)
	for i := o.alone; i < len(o.callers); i++ {
		lines = append(lines, o.lineOf(i))
	}
	var current *localcluster.Process
	starts := 0
	p := &crewProcess{name: name, pid: func() int { return current.PID() }}
	p.start = func() (err error) {
		starts++
		env := append(os.Environ(), envCrew+"="+strings.Join(lines, ","), fmt.Sprintf("%s=%s-%d", recovery.EnvInstance, name, starts))
		current, err = localcluster.Start(localcluster.Command{Path: os.Args[0], Log: filepath.Join(o.logs, name), Output: o, Env: append(env, o.env...)})
		return err
	}
	p.await = func() error {
		select {
		case <-current.Done():
			return current.Err()
		case <-time.After(crewTimeout):
			return fmt.Errorf("%s does not end", name)
		}
	}
	o.crew = append(o.crew, p)
	err := p.start()
	if err == nil {
		o.t.Cleanup(func() { _ = current.Kill() })
	}
	return err
}

// startAlone starts an agent in a dedicated process, which is supervised until ctx is done.
func (o *outageRun) startAlone(ctx context.Context, caller int, running *sync.WaitGroup) error {
	name := o.callers[caller]
	log, err := os.Create(filepath.Join(o.logs, strings.ReplaceAll(name, "/", "-")))
	if err != nil {
		return err
	}
	child, err := recovery.StartProcess(ctx, recovery.Process{
		Agent: name, Client: o.conn, Output: log,
		Builds: []recovery.Build{{Name: "1", Command: []string{os.Args[0]}, Env: append(o.env, envCrew+"="+o.lineOf(caller))}},
	})
	if err != nil {
		return errors.Join(err, log.Close())
	}
	running.Go(func() {
		defer func() { _ = log.Close() }()
		err := recovery.Supervise(ctx, recovery.Config{Agent: name, Client: o.conn, Subject: child, Logger: slog.New(slog.NewTextHandler(log, nil))})
		if ctx.Err() == nil || err != nil {
			o.failf("the supervisor of %s has ended: %v", name, err)
		}
		if err := child.Close(); err != nil { //nolint:contextcheck // the child must be closed even after ctx is canceled
			o.failf("%s: %v", name, err)
		}
	})
	o.crew = append(o.crew, &crewProcess{name: name, agent: name, pid: child.PID})
	return nil
}

// held returns the agents that are blocked if process p fails. These are the agents that p runs,
// and the agents that report their orders to an agent that p runs.
func (o *outageRun) held(ctx context.Context, p *crewProcess) []string {
	if p.agent != "" {
		return []string{p.agent}
	}
	var names []string
	for h, err := range o.conn.Holdings(ctx, hawser.ResourceClaim, "crew") {
		if err != nil {
			return slices.Concat(o.callers, o.scribes)
		}
		for _, holder := range h.Holders {
			if strings.HasPrefix(holder.Instance, p.name+"-") {
				names = append(names, h.Resource.Name.Name)
			}
		}
	}
	for i, caller := range o.callers {
		if slices.Contains(names, o.scribeOf(i)) && !slices.Contains(names, caller) {
			names = append(names, caller)
		}
	}
	return names
}

// between returns a random duration between two bounds, with short and long durations equally
// likely.
func between(rng *rand.Rand, minDelay, maxDelay time.Duration) time.Duration {
	return time.Duration(float64(minDelay) * math.Pow(float64(maxDelay)/float64(minDelay), rng.Float64()))
}

// again calls f after a random pause, repeatedly until ctx is done.
func again(ctx context.Context, rng *rand.Rand, minDelay, maxDelay time.Duration, f func()) {
	for async.Sleep(ctx, between(rng, minDelay, maxDelay)) {
		f()
	}
}

// troubleShop applies one kind of fault after another to a service, until ctx is done.
func (o *outageRun) troubleShop(ctx context.Context, i int, rng *rand.Rand, longest time.Duration) {
	var agents []string
	for n, name := range o.callers {
		if n%crewShops == i {
			agents = append(agents, name)
		}
	}
	next := shuffled(rng, len(shopTroubles))
	again(ctx, rng, longest/8+time.Second, longest/3+2*time.Second, func() {
		kind := shopTroubles[next()]
		o.during(kind.name, agents, false, func() {
			o.shops[i].inject(kind.trouble, func() { async.Sleep(ctx, between(rng, time.Second, longest)) })
		})
	})
}

// troubleCrew kills and freezes the processes that run the agents, one at a time, until ctx ends.
func (o *outageRun) troubleCrew(ctx context.Context, rng *rand.Rand, longest time.Duration) {
	next, who := shuffled(rng, 2), shuffled(rng, len(o.crew))
	again(ctx, rng, longest/8+2*time.Second, longest/4+3*time.Second, func() {
		p := o.crew[who()]
		isAlone, agents := p.agent != "", o.held(ctx, p)
		if next() == 0 {
			o.during("process killed", agents, true, func() { o.must(p.signal(syscall.SIGKILL)) })
			if !isAlone {
				_ = p.await() // the error is expected, because the process was killed
				async.Sleep(ctx, time.Second)
				o.must(p.start())
			}
			return
		}
		kind := "process frozen, others take over"
		if isAlone {
			kind = "process frozen, nobody waits"
		}
		o.during(kind, agents, !isAlone, func() {
			o.must(p.signal(syscall.SIGSTOP))
			async.Sleep(ctx, between(rng, time.Second, min(longest, 20*time.Second)))
			o.must(p.signal(syscall.SIGCONT))
		})
	})
}

// troubleStore kills and freezes nodes, one at a time, until ctx ends.
func (o *outageRun) troubleStore(ctx context.Context, rng *rand.Rand, longest time.Duration) {
	next, who := shuffled(rng, 2), shuffled(rng, len(o.store.Nodes()))
	all := slices.Concat(o.callers, o.scribes)
	again(ctx, rng, longest/4+3*time.Second, longest/2+5*time.Second, func() {
		i, wait := who(), func() { async.Sleep(ctx, between(rng, time.Second, min(longest, 20*time.Second))) }
		if next() == 0 {
			o.during("node killed", all, true, func() { o.must(o.store.Process(i).Kill()); wait() })
			o.must(o.store.Start(i))
		} else {
			o.during("node frozen", all, true, func() { o.must(o.store.Process(i).Signal(syscall.SIGSTOP)); wait() })
			o.must(o.store.Process(i).Signal(syscall.SIGCONT))
		}
		ready, cancel := context.WithTimeout(context.WithoutCancel(ctx), crewTimeout)
		defer cancel()
		o.must(o.store.Ready(ready, i))
	})
}

func (o *outageRun) must(err error) {
	if err != nil {
		o.failf("the test itself: %v", err)
	}
}

// start starts the processes that run the agents, and returns a function that stops them.
func (o *outageRun) start(ctx context.Context) (stop func()) {
	var running sync.WaitGroup
	supervised, cancel := context.WithCancel(ctx)
	for i := range o.alone {
		if err := o.startAlone(supervised, i, &running); err != nil {
			o.t.Fatal(err)
		}
	}
	for i := range crewProcesses {
		if err := o.startShared(fmt.Sprintf("process-%d", i+1)); err != nil {
			o.t.Fatal(err)
		}
	}
	return func() {
		cancel()
		for _, p := range o.crew {
			if p.agent == "" {
				o.must(p.signal(syscall.SIGTERM))
				if err := p.await(); err != nil {
					o.failf("%s was told to end: %v", p.name, err)
				}
			}
		}
		running.Wait()
	}
}

// awaitAll waits until every agent has received a response since the given time.
func (o *outageRun) awaitAll(ctx context.Context, what string, then time.Time) {
	limit := time.Now().Add(crewTimeout)
	for i, name := range o.callers {
		for !o.shopOf(i).answeredSince(name, then) {
			if time.Now().After(limit) || !async.Sleep(ctx, 20*time.Millisecond) {
				o.failf("%s stands still %s", name, what)
				break
			}
		}
	}
}

// Claim: agents survive failures of external services, of their own processes and of nodes. No
// agent exits or is quarantined, no call is executed twice, and no message is lost or duplicated.
// Each agent resumes soon after its service does. Method: run agents with default settings against
// fake services that deduplicate calls by key.
func TestOutages(t *testing.T) {
	testutil.Long(t)
	seed := *outagesSeed
	if seed == 0 {
		seed = testutil.Seed(t)
	}
	t.Logf("seed %d", seed)
	started := time.Now()
	o := &outageRun{t: t, store: cmdtest.StartCluster(t, 3), lots: rand.New(rand.NewPCG(seed, 1)), logs: t.TempDir()}
	for i := range *outagesAgents {
		if name := fmt.Sprintf("crew/%d", i+1); i%5 == 4 {
			o.scribes = append(o.scribes, name)
		} else {
			o.callers = append(o.callers, name)
		}
	}
	o.alone = len(o.callers) / 4
	for range crewShops {
		o.shops = append(o.shops, openShop(t))
	}
	o.env = []string{envStores + "=" + strings.Join(o.store.Endpoints(), ",")}
	var err error
	if o.conn, err = client.Dial(client.Config{Endpoints: o.store.Endpoints()}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = o.conn.Close() }()

	stop := o.start(t.Context())
	o.awaitAll(t.Context(), "at the beginning", time.Time{})
	began := time.Now()
	o.trouble(t.Context())
	ended := time.Now()
	o.awaitAll(t.Context(), "though all is well again", ended)
	stop()
	o.check(t.Context())

	waits := o.waits(began, time.Now())
	t.Logf("troubles from %v to %v, all over after %v\n%s", began.Sub(started).Round(time.Second), ended.Sub(started).Round(time.Second), time.Since(started).Round(time.Second), waits.table())
	for _, tr := range o.troubles {
		t.Logf("  from %v for %v: %s: %s", tr.from.Sub(began).Round(time.Millisecond), tr.to.Sub(tr.from).Round(time.Millisecond), tr.kind, strings.Join(tr.agents, " "))
	}
	for _, odd := range o.odd {
		t.Error(odd)
	}
	if *outagesReport != "" && !t.Failed() { // the report also lists the agents that resumed late
		if err := os.WriteFile(*outagesReport, []byte(o.page(waits, ended.Sub(began))), 0o600); err != nil {
			t.Error(err)
		}
	}
	for _, late := range waits.late {
		if t.Log(late); *outagesReport != "" { // lateness is a failure only in a dedicated run, because other tests may load the machine
			t.Fail()
		}
	}
	if t.Failed() {
		o.showLogs()
	}
}

// trouble injects all kinds of faults concurrently, for the time given by outagesDuration.
func (o *outageRun) trouble(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, *outagesDuration)
	defer cancel()
	longest := max(min(*outagesDuration/5, 2*time.Minute), 2*time.Second)
	fresh := func() *rand.Rand { return rand.New(rand.NewPCG(o.lots.Uint64(), 1)) }
	var troubling sync.WaitGroup
	for i := range o.shops {
		rng := fresh()
		troubling.Go(func() { o.troubleShop(ctx, i, rng, longest) })
	}
	crew, store := fresh(), fresh()
	troubling.Go(func() { o.troubleCrew(ctx, crew, longest) })
	troubling.Go(func() { o.troubleStore(ctx, store, longest) })
	troubling.Go(func() { o.sampleLoad(ctx) })
	troubling.Wait()
}

// sampleLoad samples the machine's load on Linux, until ctx is done.
func (o *outageRun) sampleLoad(ctx context.Context) {
	for async.Sleep(ctx, time.Second) {
		text, err := os.ReadFile("/proc/loadavg")
		if err != nil {
			return
		}
		var load float64
		if _, err := fmt.Sscan(string(text), &load); err == nil {
			o.mu.Lock()
			o.loads = append(o.loads, load)
			o.mu.Unlock()
		}
	}
}

// check compares the agents' saved states with the orders that the services and the recording
// agents received.
func (o *outageRun) check(ctx context.Context) {
	noted := map[string]map[string]int{}
	for _, name := range slices.Concat(o.scribes, o.callers) {
		s, err := client.RestoreJSON[crewState](ctx, o.conn.Agent(name))
		if err != nil {
			o.failf("%s: %v", name, err)
			continue
		}
		for _, odd := range s.Odd {
			o.failf("%s: %s", name, odd)
		}
		noted[name] = s.Noted
		if i := slices.Index(o.callers, name); i >= 0 {
			// The service may have executed the agent's last order although the step that sent it
			// was not saved.
			if got := o.shopOf(i).ordered(name); got != s.Ordered && got != s.Ordered+1 {
				o.failf("%s has ordered %d times, and its service has got %d", name, s.Ordered, got)
			}
			// The agent that records the orders may not have read the message about the last one
			// yet.
			if got := noted[o.scribeOf(i)][name]; got != s.Ordered && got != s.Ordered-1 {
				o.failf("%s has ordered %d times, and its scribe has noted %d", name, s.Ordered, got)
			}
		}
		if err := agent.Allowed(ctx, o.conn, name); err != nil {
			o.failf("%s: %v", name, err)
		}
	}
	for _, s := range o.shops {
		s.mu.Lock()
		for _, odd := range s.odd {
			o.failf("%s", odd)
		}
		s.mu.Unlock()
	}
}

// showLogs logs the end of each process's output.
func (o *outageRun) showLogs() {
	files, _ := filepath.Glob(filepath.Join(o.logs, "*"))
	for _, file := range files {
		f, err := os.Open(file)
		if err != nil {
			continue
		}
		if info, err := f.Stat(); err == nil {
			text, _ := io.ReadAll(io.NewSectionReader(f, max(0, info.Size()-3000), 3000))
			o.t.Logf("end of %s:\n%s", filepath.Base(file), text)
		}
		_ = f.Close()
	}
}
