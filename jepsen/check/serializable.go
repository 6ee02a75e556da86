// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// Serializable checks that transfers and multi-account reads are strictly serializable (G5): a
// single order explains them all, and an operation that returned before another was called comes
// first.
//
// Every version records the transfer that created it and the version that the transfer read, so the
// order of any two operations on an account is known and no search is needed. These dependencies
// and the real-time order form a graph, and the guarantee is violated exactly if the graph has a
// cycle (Adya, "Weak Consistency", 1999; Kingsbury and Alvaro, "Elle", VLDB 2020). Lost updates,
// write skew, reads of half a transfer and stale reads all appear as cycles.
func Serializable(ops []history.Op, final Final) Verdict {
	v := Verdict{Name: "serializable"}
	nodes := slices.Sorted(maps.Keys(final))
	if len(nodes) == 0 {
		v.Inconclusive = "there is no node"
		return v
	}
	var none Verdict // discard violations here, because the Bank checker reports contradictory decisions
	g := &graph{chains: final[nodes[0]], of: map[string]int{}}
	g.write(&v, none.transfers(ops), votes(ops))
	for _, op := range ops {
		if op.Kind == history.Total && op.Outcome == history.OK && len(op.Numbers) == len(op.Agents) {
			reads := g.add(op)
			for i, agent := range op.Agents {
				g.reads(reads, agent, op.Numbers[i])
			}
		}
	}
	v.Checked = len(g.events)
	g.addRealTimeEdges()
	if cycle := g.cycle(); cycle != nil {
		v.add("no serial order explains these operations:\n  %s", g.describe(cycle))
	}
	return v
}

// staged identifies the state that an owner staged for an agent in a transaction.
type staged struct{ txn, agent, sha string }

// votes returns the version that each owner had read when it voted.
func votes(ops []history.Op) map[staged]uint64 {
	read := map[staged]uint64{}
	for _, op := range ops {
		if op.Kind == history.Vote {
			read[staged{op.Value, op.Agent, op.Key}] = op.Number
		}
	}
	return read
}

// graph is the dependency graph. Its first vertices are events: committed transfers and reads. The
// remaining vertices are points in time, which carry the real-time edges.
type graph struct {
	chains map[string]Chain
	events []history.Op
	of     map[string]int // maps a transaction ID to its index in events
	next   []map[int]string
}

// add adds an event without edges and returns its index.
func (g *graph) add(op history.Op) int {
	g.events, g.next = append(g.events, op), append(g.next, map[int]string{})
	return len(g.events) - 1
}

// addEdge adds an edge from a to b, labeled why.
func (g *graph) addEdge(a, b int, why string) {
	if _, ok := g.next[a][b]; a != b && !ok {
		g.next[a][b] = why
	}
}

// write adds the transfers that created versions, with their dependencies.
func (g *graph) write(v *Verdict, transfers map[string]history.Op, read map[staged]uint64) {
	agents := slices.Sorted(maps.Keys(g.chains))
	for _, agent := range agents {
		for _, made := range g.chains[agent] {
			op, began := transfers[made.Txn]
			if _, known := g.of[made.Txn]; began && !known {
				g.of[made.Txn] = g.add(op)
			}
		}
	}
	for _, agent := range agents {
		for i, made := range g.chains[agent] {
			event, ok := g.of[made.Txn]
			if !ok {
				continue
			}
			if before, ok := g.writer(agent, uint64(i)); ok {
				g.addEdge(before, event, "is overwritten in "+agent+" by")
			}
			if number, ok := read[staged{made.Txn, agent, made.hash()}]; ok {
				g.reads(event, agent, number)
			} else {
				v.add("no transaction staged version %d of %s, %+v, for: %s", i+1, agent, made, describe(g.events[event]))
			}
		}
	}
}

// writer returns the graph vertex of the transfer that created the given version of an agent, and
// reports whether there is one.
func (g *graph) writer(agent string, number uint64) (int, bool) {
	event, ok := g.of[g.chains[agent].at(number).Txn]
	return event, ok
}

// reads adds two dependency edges for an event that read the given version. The event comes after
// the transfer that wrote the version, and before the transfer that wrote the next version.
func (g *graph) reads(event int, agent string, number uint64) {
	if made, ok := g.writer(agent, number); ok {
		g.addEdge(made, event, "is read in "+agent+" by")
	}
	if next, ok := g.writer(agent, number+1); ok {
		g.addEdge(event, next, "did not yet see in "+agent)
	}
}

// addRealTimeEdges adds real-time edges, from each event to those called after it returned. Each response
// adds a vertex to a chain of points in time, which keeps the number of edges linear.
func (g *graph) addRealTimeEdges() {
	type end struct {
		at    time.Duration
		event int
		call  bool
	}
	var ends []end
	for i, op := range g.events {
		ends = append(ends, end{op.Call, i, true})
		if op.Outcome == history.OK { // otherwise the completion time is unknown
			ends = append(ends, end{op.Return, i, false})
		}
	}
	slices.SortStableFunc(ends, func(a, b end) int {
		if a.at == b.at && a.call != b.call { // simultaneous operations are unordered
			return map[bool]int{true: -1, false: 1}[a.call]
		}
		return cmp.Compare(a.at, b.at)
	})
	last := -1
	for _, e := range ends {
		if e.call {
			if last >= 0 {
				g.addEdge(last, e.event, "")
			}
			continue
		}
		g.next = append(g.next, map[int]string{})
		moment := len(g.next) - 1
		g.addEdge(e.event, moment, "finished before")
		if last >= 0 {
			g.addEdge(last, moment, "")
		}
		last = moment
	}
}

// cycle returns the vertices of a short cycle, or nil if there is none. It finds any cycle, and
// returns the shortest cycle through one of its events.
func (g *graph) cycle() (shortest []int) {
	for _, i := range g.anyCycle() {
		if i >= len(g.events) {
			continue
		}
		if path := g.pathToSelf(i); shortest == nil || len(path) < len(shortest) {
			shortest = path
		}
	}
	return shortest
}

// anyCycle returns some cycle, or nil if there is none. It repeatedly removes vertices without
// predecessors. Walking backward from any remaining vertex must then reach a cycle.
func (g *graph) anyCycle() []int {
	before := make([]int, len(g.next))
	for _, next := range g.next {
		for i := range next {
			before[i]++
		}
	}
	var free []int
	for i, n := range before {
		if n == 0 {
			free = append(free, i)
		}
	}
	for len(free) > 0 {
		i := free[len(free)-1]
		free = free[:len(free)-1]
		for next := range g.next[i] {
			if before[next]--; before[next] == 0 {
				free = append(free, next)
			}
		}
	}
	previous, at := map[int]int{}, -1
	for i, n := range before {
		if n == 0 {
			continue
		}
		at = i
		for next := range g.next[i] {
			previous[next] = i
		}
	}
	if at < 0 {
		return nil
	}
	var path []int
	for !slices.Contains(path, at) {
		path = append(path, at)
		at = previous[at]
	}
	return path[slices.Index(path, at):]
}

// pathToSelf returns a shortest path from an event to itself, or nil if there is none.
func (g *graph) pathToSelf(event int) []int {
	from, reached := map[int]int{}, []int{event}
	for len(reached) > 0 {
		i := reached[0]
		reached = reached[1:]
		for _, next := range slices.Sorted(maps.Keys(g.next[i])) {
			if _, ok := from[next]; ok {
				continue
			}
			if from[next] = i; next != event {
				reached = append(reached, next)
				continue
			}
			path := []int{i}
			for i != event {
				i = from[i]
				path = append(path, i)
			}
			slices.Reverse(path)
			return path
		}
	}
	return nil
}

// describe formats a cycle as its events and the edges between them.
func (g *graph) describe(cycle []int) string {
	var b strings.Builder
	for k, i := range cycle {
		why := g.next[i][cycle[(k+1)%len(cycle)]]
		if i < len(g.events) {
			fmt.Fprintf(&b, "%s\n  ", describe(g.events[i]))
		}
		if why != "" {
			fmt.Fprintf(&b, "  %s\n  ", why)
		}
	}
	return b.String() + "the first one again"
}
