// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// trouble is a period in which a fault blocks agents.
type trouble struct {
	kind     string
	agents   []string
	from, to time.Time
}

// waits records how soon agents resumed after each kind of fault.
type waits struct {
	after map[string][]time.Duration
	times map[string]int
	late  []string
	// longest is the longest wait.
	longest time.Duration
}

// waits evaluates the gaps between the responses that each agent received. Only the part of a gap
// in which no fault blocks the agent counts as waiting time.
func (o *outageRun) waits(began, ended time.Time) waits {
	w := waits{after: map[string][]time.Duration{}, times: map[string]int{}}
	slices.SortFunc(o.troubles, func(a, b trouble) int { return a.from.Compare(b.from) })
	for _, tr := range o.troubles {
		w.times[tr.kind]++
	}
	for i, name := range o.callers {
		var own []trouble
		for _, tr := range o.troubles {
			if slices.Contains(tr.agents, name) {
				own = append(own, tr)
			}
		}
		s := o.shopOf(i)
		s.mu.Lock()
		answers := slices.Clone(s.answers[name])
		s.mu.Unlock()
		w.add(name, answers, own, began)
	}
	return w
}

// add records how long one agent waited after faults. answers holds the times at which the agent
// received responses, and troubles holds the faults that affected it. Both must be in chronological
// order.
func (w *waits) add(name string, answers []time.Time, troubles []trouble, began time.Time) {
	for i := 1; i < len(answers); i++ {
		last, next := answers[i-1], answers[i]
		free, kind := last, "" // the time at which the last fault ended, and that fault's kind
		for _, tr := range troubles {
			if tr.to.Before(last) || !tr.from.Before(next) {
				continue
			}
			w.checkWait(name, kind, tr.from.Sub(free), free.Sub(began))
			if tr.to.After(free) {
				free, kind = tr.to, tr.kind
			}
		}
		if kind != "" && next.After(free) {
			w.after[kind] = append(w.after[kind], next.Sub(free))
		}
		w.checkWait(name, kind, next.Sub(free), free.Sub(began))
	}
}

func (w *waits) checkWait(name, kind string, wait, at time.Duration) {
	w.longest = max(w.longest, wait)
	if wait > soonAfter {
		w.late = append(w.late, fmt.Sprintf("%s stood still for %v from %v on, after: %s", name, wait.Round(time.Millisecond), at.Round(time.Millisecond), kind))
	}
}

func (w *waits) table() string {
	var b strings.Builder
	b.WriteString("| what happened | times | agents went on after: median | 9 of 10 | all |\n|---|---|---|---|---|\n")
	for _, kind := range slices.Sorted(maps.Keys(w.times)) {
		all := w.after[kind]
		if len(all) == 0 {
			fmt.Fprintf(&b, "| %s | %d | | | |\n", kind, w.times[kind])
			continue
		}
		slices.Sort(all)
		fmt.Fprintf(&b, "| %s | %d | %s | %s | %s |\n", kind, w.times[kind], seconds(all[len(all)/2]), seconds(all[len(all)*9/10]), seconds(all[len(all)-1]))
	}
	return b.String()
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// page returns the report as a page for the manual.
func (o *outageRun) page(w waits, took time.Duration) string {
	orders, repeats := 0, 0
	for i, name := range o.callers {
		orders += o.shopOf(i).ordered(name)
	}
	for _, s := range o.shops {
		repeats += s.repeats
	}
	return fmt.Sprintf(outagesPage, took.Minutes(), len(o.callers)+len(o.scribes), crewShops, len(o.store.Nodes()), o.alone, crewProcesses,
		orders, repeats, w.verdict(), w.table(), seconds(crewPause), runtime.NumCPU(), o.busy())
}

// verdict summarizes how soon agents resumed.
func (w *waits) verdict() string {
	if len(w.late) == 0 {
		return fmt.Sprintf("Every agent went on within %.0f s of its service.", soonAfter.Seconds())
	}
	return fmt.Sprintf("Agents went on within %.0f s of their services, except %s: %s at most.", soonAfter.Seconds(), cmdutil.Plural(len(w.late), "time"), seconds(w.longest))
}

// busy describes the machine's load, or returns "" if the machine was not busy.
func (o *outageRun) busy() string {
	load := 0.0
	for _, l := range o.loads {
		load += l / float64(len(o.loads))
	}
	if load < 1.5*float64(runtime.NumCPU()) {
		return ""
	}
	return fmt.Sprintf(", for which %.0f threads competed on average", load)
}

const outagesPage = `# What agents outlast

<!-- Written by "make outages". -->

For %.0f minutes, %d agents called %d services and each other while services, processes and the %d nodes of the store failed. The agents are written as in [Running agents](../../docs/agents.md), with a name, ` + "`Failover`" + ` and no other setting; calls go through a [policy](../../docs/resilience.md#calls-to-others) with its defaults. Of the agents, %d have a process of their own under [supervision](../../docs/resilience.md#recovery). The others run in %d processes at once: one owns the agent, the others wait for it.

- No agent ended, and none went into quarantine.
- The services got %d orders, each carried out once. %d calls came again, under the key of the first.
- No message between agents was lost, and none came twice.
- %s

%s
The time runs from the end of the trouble to the next answer that an agent got from its service. Where others take over, it runs from the beginning of the trouble. It includes %s in which the agent thinks, and a message to another agent and back. Times without an answer of an agent that went on in spite of the trouble are left out.

Everything ran on one machine with %d cores%s. ` + "`make outages DURATION=10m`" + ` does it again and writes this page; it fails if an agent ends or is late, or if anything is lost or happens twice.
`

// Claim: an agent's time to resume is measured from the end of the last fault to the next response
// that the agent receives. A period without responses between two faults is measured too.
func TestOutages_Waits(t *testing.T) {
	began := time.Now()
	at := func(seconds ...int) (times []time.Time) {
		for _, s := range seconds {
			times = append(times, began.Add(time.Duration(s)*time.Second))
		}
		return times
	}
	span := func(kind string, from, to int) trouble { return trouble{kind: kind, from: at(from)[0], to: at(to)[0]} }
	w := waits{after: map[string][]time.Duration{}}
	w.add("a", at(0, 1, 20, 21, 50, 60), []trouble{
		span("away", 2, 15), span("busy", 10, 18), // overlapping faults
		span("killed", 30, 30), span("away", 38, 47), // the agent gets no response for 8 s between these faults, and for 9 s before them
		span("slow", 55, 70), // the agent keeps receiving responses during this fault
	}, began)
	if got := fmt.Sprint(w.after); got != "map[away:[3s] busy:[2s]]" {
		t.Error(got)
	}
	want := []string{
		"a stood still for 9s from 21s on, after: ", "a stood still for 8s from 30s on, after: killed",
	}
	if !slices.Equal(w.late, want) {
		t.Errorf("%q", w.late)
	}
}
