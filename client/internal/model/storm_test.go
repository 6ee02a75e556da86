// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package model_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

var modelTime = flag.Duration("model.time", 4*time.Second, "for how long TestRun_Model begins new crews")

const (
	// stormFile names a file whose existence makes steps hang or kill their process at random.
	// bankFile names a file with one line for each external call.
	stormFile, bankFile = "storm", "bank"
	// calmLimit is the time that the agents get to finish their jobs after the test has stopped
	// injecting faults.
	calmLimit = 3 * time.Minute
)

// TestMain runs the tests. In a child process that a test has started, it runs a member of a crew
// instead.
func TestMain(m *testing.M) {
	endpoints := os.Getenv(crewEndpoints)
	if endpoints == "" {
		os.Exit(m.Run())
	}
	if err := runCrewMember(strings.Split(endpoints, ",")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// Claim: a crew of cooperating agents does each job once, whatever interrupts their steps. No
// message, question, payment or state change is lost or duplicated. No effect runs more often than
// its policy allows. Credits are conserved, and no call to Run returns.
//
// Method: the processes of a random crew (crew_test.go) start in random order, and use three nodes
// that are also processes. During the fault phase, the test kills, stops and freezes all of these
// processes, and steps hang. Throughout the test, steps fail and transactions arrive from outside
// the crew. The seed (TEST_SEED) determines the programs and the choice of faults, but not their
// timing.
func TestRun_Model(t *testing.T) {
	testutil.Medium(t)
	seed := testutil.Seed(t)
	logs := keptIfFailed(t)
	nodes := startNodes(t, logs)
	c, err := client.Dial(client.Config{Endpoints: nodes.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	aged.Choose(t, seed%2 == 1)
	aged.Begin(t, c)
	for round, end := uint64(1), time.Now().Add(*modelTime); !t.Failed() && (round == 1 || time.Now().Before(end)); round++ {
		s := &storm{
			t: t, crew: newCrew(seed, round), nodes: nodes, client: c, dir: filepath.Join(logs, "crew"),
			rng: rand.New(rand.NewPCG(seed, ^round)), faults: map[string]int{}, transfers: map[string]transfer{},
		}
		s.try(min(*modelTime, 30*time.Second))
	}
}

// keptIfFailed returns a directory that is removed only if the test passes.
func keptIfFailed(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "hawser-model-") //nolint:usetesting // t.TempDir would remove the directory even after a failure
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs of the nodes and of the last crew are in %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// startNodes starts three nodes. It uses the binary that HAWSER_BINARY names, or one built from
// this source tree.
func startNodes(t *testing.T, logs string) *localcluster.Cluster {
	t.Helper()
	run := func(name string, args ...string) {
		if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", name, err, out)
		}
	}
	dir, program := t.TempDir(), os.Getenv("HAWSER_BINARY")
	if program == "" {
		program = filepath.Join(dir, "hawser")
		run("go", "build", "-o", program, "github.com/hawserdb/hawser/cmd/hawser")
	}
	secret := filepath.Join(dir, "secret")
	run(program, "secret", "generate", "-f", secret)
	plan, err := localcluster.PlanFree(dir, 3)
	if err != nil {
		t.Fatal(err)
	}
	for i := range plan {
		plan[i].Log = filepath.Join(logs, plan[i].Name+".log")
	}
	nodes := localcluster.NewCluster(localcluster.Config{Path: program, Nodes: plan, SecretFile: secret})
	t.Cleanup(func() { _ = nodes.KillAll() })
	ctx, cancel := context.WithTimeout(t.Context(), calmLimit)
	defer cancel()
	if err := errors.Join(nodes.StartAll(), nodes.ReadyAll(ctx)); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// victim is a process that the test kills, stops or freezes: a node, or a process of the crew. The
// test restarts it after it ends.
type victim struct {
	name    string
	start   func() (*localcluster.Process, error)
	process *localcluster.Process // nil while none runs
	// until is the time at which the test restarts or resumes the process.
	until    time.Time
	isFrozen bool
}

func (v *victim) isDown() bool { return v.process == nil || v.isFrozen }

// transfer is a transaction that the test itself began, with the result that the test received.
type transfer struct {
	from, to string
	err      error
}

// storm is one run of a group of cooperating agents under faults.
type storm struct {
	*crew

	t      *testing.T
	nodes  *localcluster.Cluster
	client *client.Client
	dir    string
	rng    *rand.Rand
	// victims lists the processes into which the test injects faults: first the nodes, and then the
	// processes that run the agents.
	victims []*victim
	lives   uint64 // number of crew processes started so far
	faults  map[string]int
	// transfers is accessed only by the goroutine that makes the transfers, until it has ended.
	transfers map[string]transfer
}

// try runs the crew under faults until it finishes or the time limit passes. It then lets the crew
// finish without faults, and checks the results.
func (s *storm) try(most time.Duration) {
	began := time.Now()
	s.check(errors.Join(os.RemoveAll(s.dir), os.Mkdir(s.dir, 0o700)))
	s.check(os.WriteFile(filepath.Join(s.dir, stormFile), nil, 0o600))
	s.check(os.WriteFile(filepath.Join(s.dir, bankFile), nil, 0o600))
	s.cast()
	defer s.dismiss()
	ctx, calm := context.WithTimeout(s.t.Context(), most)
	giving, stop := context.WithCancel(s.t.Context())
	var outside sync.WaitGroup
	defer outside.Wait()
	defer stop()
	defer calm()
	outside.Go(func() { s.transact(giving) })
	outside.Go(func() {
		for ctx.Err() == nil && !s.isFinished(ctx) {
			time.Sleep(500 * time.Millisecond)
		}
		calm()
	})
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if s.tend(); s.rng.IntN(20) == 0 {
			s.strike()
		}
	}
	s.check(os.Remove(filepath.Join(s.dir, stormFile)))
	for _, v := range s.victims {
		v.until = time.Time{}
	}
	s.settle()
	stop()
	outside.Wait()
	s.checkLedgers()
	s.t.Logf("crew %d: %d jobs in %v, pool %t; %v", s.round, len(s.jobs), time.Since(began).Round(time.Second), s.isPooled, s.faults)
}

func (s *storm) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// cast fills s.victims with the processes into which the test injects faults. The agents' processes
// start in random order, and some agents get a second process as a standby.
func (s *storm) cast() {
	for i, node := range s.nodes.Nodes() {
		s.victims = append(s.victims, &victim{name: node.Name, process: s.nodes.Process(i), start: func() (*localcluster.Process, error) {
			err := s.nodes.Start(i)
			return s.nodes.Process(i), err
		}})
	}
	names := slices.Clone(s.agents)
	if s.isPooled {
		for i, worker := range names[3:] {
			s.check(retry(s.t.Context(), func(ctx context.Context) error { // save a first version, because a pool runs only agents that exist
				_, err := client.SaveJSON(ctx, s.client.Agent(s.name(worker)), newLedger(), client.Overwrite())
				return err
			}))
			names[3+i] = pool
		}
	}
	for i, name := range append(names, names[s.rng.IntN(len(names))]) {
		late := time.Duration(s.rng.IntN(1500)) * time.Millisecond
		s.victims = append(s.victims, &victim{name: name, until: time.Now().Add(late), start: func() (*localcluster.Process, error) {
			s.lives++
			return localcluster.Start(localcluster.Command{
				Path: os.Args[0], Log: filepath.Join(s.dir, fmt.Sprintf("%d-%s.log", i, filepath.Base(name))),
				Env: append(os.Environ(), "GORACE=halt_on_error=1", crewEndpoints+"="+strings.Join(s.nodes.Endpoints(), ","),
					fmt.Sprintf("%s=%d %d %s %d %q", crewTask, s.seed, s.round, name, s.lives, s.dir)),
			})
		}})
	}
}

// retry calls f until it succeeds, for calmLimit at most.
func retry(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, calmLimit)
	defer cancel()
	for ; ; time.Sleep(100 * time.Millisecond) {
		if err := f(ctx); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// dismiss stops the processes that run the test's agents.
func (s *storm) dismiss() {
	for _, v := range s.victims[len(s.nodes.Nodes()):] {
		if v.process == nil {
			continue
		}
		if err := v.process.Kill(); err != nil {
			s.t.Error(err)
		}
	}
}

// tend restarts or resumes each node or agent process whose downtime is over. It fails the test if
// a process exited on its own.
func (s *storm) tend() {
	for _, v := range s.victims {
		if v.process != nil && hasEnded(v.process) {
			if v.process.ExitCode() != -1 && !v.process.AskedToEnd() {
				s.t.Errorf("%s has ended by itself with code %d:\n%s", v.name, v.process.ExitCode(), v.process.Tail(600))
			}
			v.process = nil
		}
		var err error
		switch {
		case time.Now().Before(v.until):
		case v.process == nil:
			v.process, err = v.start()
			v.isFrozen = false
		case v.isFrozen:
			err, v.isFrozen = v.process.Signal(syscall.SIGCONT), false
		}
		s.check(err)
	}
}

func hasEnded(p *localcluster.Process) bool {
	select {
	case <-p.Done():
		return true
	default:
		return false
	}
}

// strike kills, stops or freezes a random node or agent process. The downtime is usually about one
// TTL, and occasionally much longer.
func (s *storm) strike() {
	i, how, away := s.rng.IntN(len(s.victims)), s.rng.IntN(5), time.Duration(s.rng.Int64N(int64(2*crewTTL)))
	if s.rng.IntN(25) == 0 {
		away = 12 * time.Second
	}
	v, whom := s.victims[i], "agents"
	if i < len(s.nodes.Nodes()) {
		whom = "nodes"
	}
	// Rarely take down a second node. Without a majority no step runs, so the test would exercise
	// nothing.
	isSpared := whom == "nodes" && s.rng.IntN(4) > 0 && slices.ContainsFunc(s.victims[:len(s.nodes.Nodes())], (*victim).isDown)
	if v.isDown() || isSpared {
		return
	}
	switch {
	case how < 2:
		s.faults[whom+" frozen"]++
		s.check(v.process.Signal(syscall.SIGSTOP))
		v.isFrozen = true
	case how == 2:
		s.faults[whom+" stopped"]++
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		_ = v.process.Stop(ctx) // a process that takes longer to stop is killed
	default:
		s.faults[whom+" killed"]++
		s.check(v.process.Kill())
	}
	v.until = time.Now().Add(away)
}

// transact moves credits between the agents of the crew, until ctx ends.
func (s *storm) transact(ctx context.Context) {
	rng := rand.New(rand.NewPCG(^s.seed, s.round))
	for n := 0; ctx.Err() == nil; n++ {
		id, pair := fmt.Sprint("gift", n), rng.Perm(len(s.agents))
		t := transfer{from: s.agents[pair[0]], to: s.agents[pair[1]]}
		txn := s.transfer(id, t.from, t.to)
		txn.Timeout = crewTimeout / 4
		patience, cancel := context.WithTimeout(context.WithoutCancel(ctx), crewTimeout)
		_, t.err = s.client.Transact(patience, txn)
		cancel()
		s.transfers[id] = t
		time.Sleep(time.Duration(rng.IntN(80)) * time.Millisecond)
	}
}

// settle waits until all agents have finished their jobs. It gives up early if the test has already
// failed.
func (s *storm) settle() {
	for began := time.Now(); time.Since(began) < calmLimit; time.Sleep(200 * time.Millisecond) {
		if s.tend(); s.isFinished(s.t.Context()) || s.t.Failed() && time.Since(began) > calmLimit/6 {
			return
		}
	}
	s.t.Errorf("crew %d has not finished", s.round)
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
	defer cancel()
	if err := s.nodes.ReadyAll(ctx); err != nil {
		s.t.Errorf("a node has not recovered: %v", err)
	}
	for _, name := range s.agents {
		health, err := s.client.Agent(s.name(name)).Health(s.t.Context())
		for _, h := range health {
			s.t.Logf("%s waits for %q", name, h.Report.WaitsFor)
		}
		s.check(err)
	}
	for _, v := range s.victims[len(s.nodes.Nodes()):] {
		if v.process != nil { // make the process write its goroutine stacks to its log
			s.check(v.process.Signal(syscall.SIGQUIT))
			<-v.process.Done()
		}
	}
}

// isFinished reports whether each agent has all of its expected entries.
func (s *storm) isFinished(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, crewTimeout)
	defer cancel()
	for name, entries := range s.expected() {
		l, err := client.RestoreJSON[ledger](ctx, s.client.Agent(s.name(name)))
		if err != nil || slices.ContainsFunc(entries, func(entry string) bool { return l.Entries[entry] == 0 }) {
			return false
		}
	}
	return true
}

// outcome waits until no transaction is undecided, and then returns the ledgers and the unconsumed
// messages.
func (s *storm) outcome(ctx context.Context) (ledgers map[string]*ledger, left []string, err error) {
	for txn, err := range s.client.Txns(ctx) {
		if err != nil || !txn.State.Decided() {
			return nil, nil, errors.Join(err, fmt.Errorf("transaction %s is not decided", txn.ID))
		}
	}
	ledgers = map[string]*ledger{}
	for _, name := range s.agents {
		a := s.client.Agent(s.name(name))
		l, err := client.RestoreJSON[ledger](ctx, a)
		if errors.Is(err, hawser.ErrNotFound) { // the agent never saved
			l, err = *newLedger(), nil
		}
		if err != nil {
			return nil, nil, err
		}
		ledgers[name] = &l
		for m, err := range a.Messages(ctx) {
			if err != nil {
				return nil, nil, err
			}
			left = append(left, fmt.Sprintf("%s: %s", name, m.Payload))
		}
	}
	return ledgers, left, nil
}

// checkLedgers compares the ledgers with the crew's program and with the recorded external calls.
func (s *storm) checkLedgers() {
	var ledgers map[string]*ledger
	var left []string
	s.check(retry(s.t.Context(), func(ctx context.Context) (err error) {
		ledgers, left, err = s.outcome(ctx)
		return err
	}))
	if len(left) > 0 {
		s.t.Errorf("messages are left: %q", left)
	}
	want := s.expected()
	for id, t := range s.transfers {
		if t.err == nil || errors.Is(t.err, hawser.ErrOutcomeUnknown) && ledgers[t.from].Entries["moved "+id] > 0 {
			s.faults["transactions from outside"]++
			want[t.from], want[t.to] = append(want[t.from], "moved "+id), append(want[t.to], "moved "+id)
		}
	}
	credits := 0
	for name, l := range ledgers {
		credits += l.Credits
		others := maps.Clone(l.Entries)
		for _, entry := range want[name] {
			if delete(others, entry); l.Entries[entry] != 1 {
				s.t.Errorf("%s has %q %d times", name, entry, l.Entries[entry])
			}
		}
		if len(others) > 0 {
			s.t.Errorf("%s has what never happened: %v", name, others)
		}
	}
	if want := crewCredits * len(s.agents); credits != want {
		s.t.Errorf("the crew has %d credits of %d", credits, want)
	}
	s.checkEffects(ledgers)
}

// checkEffects checks the external calls that were logged against each effect's retry policy and
// against the results that the agents recorded.
func (s *storm) checkEffects(ledgers map[string]*ledger) {
	bank, err := os.ReadFile(filepath.Join(s.dir, bankFile))
	s.check(err)
	calls := map[string][]string{}
	for line := range strings.Lines(string(bank)) {
		id, key, _ := strings.Cut(strings.TrimSpace(line), " ")
		calls[id] = append(calls[id], key)
	}
	for _, j := range s.jobs {
		for _, a := range j.actions {
			if a.deed != charge {
				continue
			}
			keys := calls[a.id]
			if a.policy == hawser.OnUnknownRetry {
				keys = slices.Compact(keys) // the bank deduplicates by key
			}
			receipt, ok := ledgers[j.worker].Receipts[a.id]
			isInDoubt := ok && receipt == "" && a.policy != hawser.OnUnknownRetry && len(keys) <= 1
			if !isInDoubt && !slices.Equal(keys, []string{receipt}) {
				s.t.Errorf("%s, with the policy %v, was charged with the keys %q and has the receipt %q", a.id, a.policy, keys, receipt)
			}
		}
	}
}
