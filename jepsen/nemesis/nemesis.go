// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package nemesis injects realistic faults into a cluster.
//
// Every fault defines how to heal it and how to verify that it had an effect, because a fault
// without an effect proves nothing.
package nemesis

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/testcluster"
)

// Fault is one kind of fault.
type Fault struct {
	Name string
	// These fields list the fault's requirements: links that can be degraded (Network), faultfs
	// disks (Disks), per-process clocks (Clocks), separate client processes (Clients), and an
	// executable of an older version (Previous).
	Network, Disks, Clocks, Clients, Previous bool
	// Inject starts the fault on nodes that rng chooses. The caller heals the result exactly once.
	Inject func(ctx context.Context, r *testcluster.Cluster, rng *rand.Rand) (ActiveFault, error)
}

// ActiveFault is a fault that has been injected.
type ActiveFault struct {
	// What describes the fault and its targets.
	What string
	// Heal ends the fault, so that the cluster can recover.
	Heal func(ctx context.Context) error
	// Finish, if not nil, runs the steps that need a healthy cluster. It is called after all faults
	// are healed and every node that can run is running.
	Finish func(ctx context.Context) error
	// Outcome, if not nil, returns the final result of a fault that can end in several ways.
	Outcome func() string
	// Proof is called after the fault, and returns an error if the fault had no effect. It is nil
	// if Inject has already verified the effect.
	Proof func() error
}

// Event records one injected fault, with times on the history's clock.
type Event struct {
	Fault string        `json:"fault"`
	What  string        `json:"what"`
	Begin time.Duration `json:"begin"`
	End   time.Duration `json:"end"`
	// Outcome is the result of a fault that can end in several ways.
	Outcome string `json:"outcome,omitempty"`
	Error   string `json:"error,omitempty"`
}

// Nemesis injects faults, one after the other or two at a time.
type Nemesis struct {
	Cluster *testcluster.Cluster
	Faults  []Fault
	Rng     *rand.Rand
	Now     func() time.Duration
	Log     *slog.Logger

	// deck holds the indexes of the faults not yet drawn. It is refilled when empty.
	deck []int

	mu     sync.Mutex
	events []Event
}

// Bounds on the duration of a fault, and on the pause after it in which the cluster recovers.
const (
	minFault, maxFault = 500 * time.Millisecond, 5 * time.Second
	minPause, maxPause = 500 * time.Millisecond, 3 * time.Second
	// healTime is the timeout for healing all faults of a round. finishTime is the timeout for one
	// Finish: an upgrade restarts each node up to three times, in sequence.
	healTime   = 60 * time.Second
	finishTime = 4 * time.Minute
)

// Run injects faults until working is done, and heals all of them. It stops early with an error if the
// harness fails or a node does not come back. If ctx is done, it does not wait for the cluster to recover.
func (n *Nemesis) Run(ctx, working context.Context) error {
	for {
		n.Cluster.Watchdog.Expect("the next fault", maxPause)
		if !async.Sleep(working, between(n.Rng, minPause, maxPause)) {
			return nil
		}
		count := 1 + n.Rng.IntN(2)
		if err := n.runRound(ctx, working, count); err != nil {
			return err
		}
	}
}

// runRound injects count faults at once, and heals them in the same order.
func (n *Nemesis) runRound(ctx, working context.Context, count int) error {
	var there []*injection
	var errs []error
	for _, i := range n.draw(count) {
		f := n.Faults[i]
		begin := n.Now()
		// Give each fault its own generator. The number of values that a fault draws depends on the
		// cluster's state, and must not affect later faults.
		rng := rand.New(rand.NewPCG(n.Rng.Uint64(), n.Rng.Uint64())) //nolint:gosec // the sequence must be reproducible
		n.Cluster.Watchdog.Expect("the injection of "+f.Name, healTime)
		active, err := f.Inject(working, n.Cluster, rng)
		if err != nil {
			if working.Err() == nil {
				errs = append(errs, fmt.Errorf("inject %s: %w", f.Name, err))
			}
			continue
		}
		n.Log.Info("fault", "fault", f.Name, "what", active.What)
		there = append(there, &injection{ActiveFault: active, name: f.Name, event: n.note(Event{Fault: f.Name, What: active.What, Begin: begin})})
	}
	async.Sleep(working, between(n.Rng, minFault, maxFault))
	healing, cancel := context.WithTimeout(context.WithoutCancel(ctx), healTime)
	defer cancel()
	for _, i := range there {
		n.Cluster.Watchdog.Expect("the healing of "+i.name, healTime)
		if i.err = i.Heal(healing); i.Finish == nil || i.err != nil {
			n.recordEnd(i)
		}
	}
	// Revive nodes again, because a node that was paused or slow may have exited only after the
	// healing.
	errs = append(errs, n.Cluster.Revive())
	for _, i := range there {
		if i.Finish != nil && i.err == nil {
			n.Cluster.Watchdog.Expect("the recovery from "+i.name, finishTime)
			i.err = n.Cluster.Watchdog.Wrap(i.finish(ctx))
			n.recordEnd(i)
		}
		errs = append(errs, i.err)
	}
	return errors.Join(errs...)
}

// draw chooses count distinct faults. It uses every fault once before it repeats any.
func (n *Nemesis) draw(count int) (drawn []int) {
	for len(drawn) < min(count, len(n.Faults)) {
		if len(n.deck) == 0 {
			n.deck = n.Rng.Perm(len(n.Faults))
			// Run the faults that need the previous release first. They upgrade the cluster, so the
			// other faults run against the version under test.
			slices.SortStableFunc(n.deck, func(i, j int) int { return before(n.Faults[i].Previous, n.Faults[j].Previous) })
		}
		next := n.deck[0]
		n.deck = n.deck[1:]
		if !slices.Contains(drawn, next) {
			drawn = append(drawn, next)
		}
	}
	return drawn
}

// before is a comparison function that sorts true before false.
func before(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// injection tracks an injected fault, its event and its error.
type injection struct {
	ActiveFault

	name  string
	event int
	err   error
}

func (i *injection) finish(ctx context.Context) error {
	finishing, cancel := context.WithTimeout(ctx, finishTime)
	defer cancel()
	err := i.Finish(finishing)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %s", context.Cause(ctx), err.Error()) // the cluster is not at fault, so drop the error's type
	}
	return err
}

// recordEnd records the end of a fault, and whether it had an effect.
func (n *Nemesis) recordEnd(i *injection) {
	text, outcome := errorText(i.err), ""
	if i.err != nil {
		i.err = fmt.Errorf("heal %s: %w", i.What, i.err)
	} else if i.Proof != nil {
		if unproven := i.Proof(); unproven != nil {
			text = fmt.Sprintf("no effect observed: %v", unproven)
		}
	}
	if i.Outcome != nil {
		outcome = i.Outcome()
	}
	n.end(i.event, outcome, text)
}

// notInjected returns a no-op fault whose Proof explains why it could not be injected.
func notInjected(format string, args ...any) (ActiveFault, error) {
	why := fmt.Errorf(format, args...)
	return ActiveFault{
		What: "nothing: " + why.Error(),
		Heal: func(context.Context) error { return nil }, Proof: func() error { return why },
	}, nil
}

// evidence returns a Proof function. That function fails unless seen returns true, and missing is
// the text of its error.
func evidence(seen func() bool, missing string) func() error {
	return func() error {
		if !seen() {
			return errors.New(missing)
		}
		return nil
	}
}

// inBackground runs work until heal is called. heal ends the context of work, and returns its error.
func inBackground(ctx context.Context, work func(context.Context) error) (heal func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	return func(context.Context) error {
		cancel()
		return <-done
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func (n *Nemesis) note(e Event) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, e)
	return len(n.events) - 1
}

func (n *Nemesis) end(i int, outcome, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events[i].End, n.events[i].Outcome, n.events[i].Error = n.Now(), outcome, text
}

// Events returns the faults injected so far.
func (n *Nemesis) Events() []Event {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.events)
}

// Choose returns the named faults, or all of them if names is empty.
func Choose(names []string) ([]Fault, error) {
	all := All()
	if len(names) == 0 {
		return all, nil
	}
	var chosen []Fault
	for _, name := range names {
		i := slices.IndexFunc(all, func(f Fault) bool { return f.Name == name })
		if i < 0 {
			var known []string
			for _, f := range all {
				known = append(known, f.Name)
			}
			return nil, fmt.Errorf("unknown fault %q; expected one of %s", name, strings.Join(known, ", "))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}

// All returns every fault. A fault belongs here if it needs a real kernel, process or file, or if a
// mutant names it. The simulator covers the other partitions, kills and slow disks.
func All() []Fault {
	faults := []Fault{
		kill(one), kill(leader), rolling(),
		pause(one), pause(leader), pause(majority), pause(all), starve(one), starve(leader),
		isolate(one), unplug(leader), oneWay(one), slow(), poor(), throttleLinks(), move(one), move(all),
		power(exposed), power(all), lostWrites(), putBack(), syncError("sync-error", 1, one), syncError("sync-errors", -1, leader),
		hungDisk(leader), fullDisk(all), throttleDisks(),
		clockJump(one), clockJump(leader), transfers(), addRemove(), upgrade(),
		killClient(), pauseClient(), pauseResource(),
	}
	return append(faults, corruptions()...)
}
