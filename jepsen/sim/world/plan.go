// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/workload"
)

// Plan is one run. The seed also decides what clients do, how nodes are tuned, and whom a fault hits.
type Plan struct {
	Seed uint64
	// Order is one of the histories that the plan can have. With the seed it decides the order of goroutines,
	// ids, and random timeouts.
	Order int
	// Duration is how long clients work, in virtual time.
	Duration time.Duration
	// Pace is how many times as long as in jepsen clients pause between operations.
	Pace int
	// Drift is by how many percent the monotonic clock of the crew is slow, and that of a node at most. No clock
	// is faster than the history's, so checkers need no allowance for a lease that expires early.
	Drift     int
	Workloads []string
	Faults    []Fault
}

// DefaultPace makes clients take about as much processor time as idle nodes do.
const DefaultPace = 8

// MostDrift is the Drift of every second seed. Leases are safe while clocks differ by less than 10 %.
const MostDrift = 9

// Fault begins At a time after the clients have, and lasts For a time. Its choices follow from the
// seed and At, so they stay the same when other faults are left out.
type Fault struct {
	Kind    string
	At, For time.Duration
}

// String returns the fault as in "cut-leader@12.5s+3s".
func (f Fault) String() string { return fmt.Sprintf("%s@%s+%s", f.Kind, f.At, f.For) }

// ParseFault reads what [Fault.String] returns.
func ParseFault(text string) (f Fault, err error) {
	kind, times, _ := strings.Cut(text, "@")
	at, lasts, _ := strings.Cut(times, "+")
	f.Kind = kind
	if f.At, err = time.ParseDuration(at); err == nil {
		f.For, err = time.ParseDuration(lasts)
	}
	if err != nil || f.At < 0 || f.For < 0 || !IsKind(kind) {
		return Fault{}, fmt.Errorf("%q is no fault such as cut-leader@12.5s+3s", text)
	}
	return f, nil
}

// Workloads returns the names of the workloads that a world can run.
func Workloads() (names []string) {
	for _, w := range workload.All(nil, workload.Site{}) {
		if w.Name() != workload.IdentitiesName { // it needs TLS and pauses
			names = append(names, w.Name())
		}
	}
	return names
}

// Draw makes the plan of a seed. Without workloads the seed picks two, and without kinds of faults it
// picks some: a run with few kinds goes deeper into each than a run with all.
func Draw(seed uint64, duration time.Duration, workloads, kindNames []string) Plan {
	rng := rand.New(rand.NewPCG(seed, 1))
	if picked := some(rng, Workloads(), 2); len(workloads) == 0 {
		workloads = picked
	}
	if picked := some(rng, Kinds(), 3+rng.IntN(8)); len(kindNames) == 0 {
		kindNames = picked
	}
	p := Plan{Seed: seed, Duration: duration, Pace: DefaultPace, Workloads: workloads}
	draw := func(at time.Duration) Fault {
		f := Fault{Kind: kindNames[rng.IntN(len(kindNames))], At: at, For: between(rng, 0, 6*time.Second)}
		if rng.IntN(8) == 0 {
			f.For *= 4 // beyond the timeouts of ten seconds
		}
		return f
	}
	for at := between(rng, 0, 2*time.Second); at < duration; at += between(rng, 0, 3*time.Second) {
		first := draw(at)
		second := draw(at + between(rng, 0, first.For))
		p.Faults = append(p.Faults, first)
		at += first.For
		if rng.IntN(3) == 0 && second.At < duration && mayOverlap(first, second) {
			p.Faults = append(p.Faults, second)
			at = max(at, second.At+second.For)
		}
	}
	p.Drift = pick(rng, 0, MostDrift)
	return p
}

// mayOverlap keeps two faults apart if the guarantees do not cover them together. Two wrong clocks
// are a majority.
func mayOverlap(a, b Fault) bool {
	return !kinds[a.Kind].isClock || !kinds[b.Kind].isClock
}

// some returns n of the names, sorted.
func some(rng *rand.Rand, names []string, n int) []string {
	rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return slices.Sorted(slices.Values(names[:n]))
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// between returns whole milliseconds above least, up to most.
func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(1+rng.Int64N(max(1, (most-least).Milliseconds())))*time.Millisecond
}
