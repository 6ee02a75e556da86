// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
)

var (
	idleAgents    = flag.Int("increments.idle", 1_000_000, "number of idle agents in the large store of BenchmarkIncrement_Idle")
	changedAgents = flag.Int("increments.changed", 1000, "number of agents that change between two increments")
)

// historyBytes returns the number of bytes in which two states differ, counting only the records of
// agents, versions and contents.
func historyBytes(before, after map[string]string) int {
	for _, state := range []map[string]string{before, after} {
		for key := range state {
			if !slices.Contains([]byte{table.PrefixAgent, table.PrefixTombstone, table.PrefixChain, table.PrefixSegment, table.PrefixPart}, key[0]) {
				delete(state, key)
			}
		}
	}
	_, size := difference(before, after)
	return size
}

// BenchmarkIncrement_Bytes reports the size of an increment, divided by the stored bytes that changed.
// The states are random, so they cannot be compressed. Each agent starts with 50 versions of 4 KiB.
func BenchmarkIncrement_Bytes(b *testing.B) {
	const versions = 50
	for _, work := range []struct {
		name   string
		change func(s *changer, name string, state []byte)
	}{
		{"small delta", func(s *changer, name string, state []byte) {
			s.save(name, versions, state, append(slices.Clone(state), s.state(20)...))
		}},
		{"whole state", func(s *changer, name string, _ []byte) { s.save(name, versions, nil, s.state(4096)) }},
		{"new agent", func(s *changer, name string, _ []byte) { s.save(name+"/new", 0, nil, s.state(4096)) }},
		{"removed version", func(s *changer, name string, _ []byte) {
			s.apply(&history.Remove{Agent: agentID(name), Numbers: []uint64{10}})
		}},
		{"fork", func(s *changer, name string, _ []byte) {
			s.apply(&history.Fork{Agent: agentID(name + "/fork"), Source: agentID(name), Request: history.Request{Nonce: nonce(name)}})
		}},
	} {
		b.Run(work.name, func(b *testing.B) {
			s, states := newChanger(b, fsm.Options{FS: vfs.NewMem()}), make([][]byte, *changedAgents)
			for i := range states {
				states[i] = s.state(4096)
				s.save(fmt.Sprint("agent-", i), 0, nil, states[i])
				for seen := uint64(1); seen < versions; seen++ {
					next := slices.Concat(states[i][20:], s.state(20))
					s.save(fmt.Sprint("agent-", i), seen, states[i], next)
					states[i] = next
				}
			}
			before, since := stored(b, s.m), s.position()
			for i, state := range states {
				work.change(s, fmt.Sprint("agent-", i), state)
			}
			changed, size := historyBytes(before, stored(b, s.m)), 0
			for b.Loop() {
				size = len(incrementSince(b, s.m, since))
			}
			b.ReportMetric(float64(size), "increment-bytes")
			b.ReportMetric(float64(size)/float64(changed), "x-changed-bytes")
		})
	}
}

// BenchmarkIncrement_Idle reports the median time of an increment in a store with many idle agents,
// divided by that in a store with a thousand. The changed agents are spread among the idle ones, and
// their changes are on disk. Each iteration is one round with both stores.
func BenchmarkIncrement_Idle(b *testing.B) {
	counts := []int{1000, *idleAgents}
	var stores []*changer
	for _, idle := range counts {
		s := newChangerIn(b, b.TempDir(), fsm.Options{})
		for i := 0; i < idle; {
			var saves []fsm.Command
			for ; i < idle && len(saves) < 200; i++ {
				saves = append(saves, newSave(agentID(fmt.Sprintf("agent-%08d", i)), string(s.state(100)), fmt.Sprint(i)))
			}
			s.index++
			must(s.m.Apply([]fsm.Entry{command(s.index, int64(s.index)*int64(time.Second), saves...)}))
		}
		stores = append(stores, s)
	}
	times := make([][]time.Duration, len(stores))
	for round := uint64(0); b.Loop(); round++ {
		for n, s := range stores {
			since := s.position()
			for i := range *changedAgents {
				s.save(fmt.Sprintf("agent-%08d-%d", i*counts[n] / *changedAgents, i), round, nil, s.state(1024))
			}
			if err := s.m.Flush(); err != nil {
				b.Fatal(err)
			}
			begun := time.Now()
			incrementSince(b, s.m, since)
			times[n] = append(times[n], time.Since(begun))
		}
	}
	median := func(d []time.Duration) float64 { return slices.Sorted(slices.Values(d))[len(d)/2].Seconds() }
	b.ReportMetric(1000*median(times[0]), "ms-few-idle")
	b.ReportMetric(1000*median(times[1]), "ms-many-idle")
	b.ReportMetric(median(times[1])/median(times[0]), "x-few-idle")
}
