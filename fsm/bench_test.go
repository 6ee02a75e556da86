// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

// BenchmarkApply applies conditional saves of 1 KiB states to a thousand agents in turn, with
// various numbers of saves per entry. One operation is one entry.
func BenchmarkApply(b *testing.B) {
	for _, size := range []int{1, 16, 64} {
		b.Run(fmt.Sprintf("batch=%d", size), func(b *testing.B) { benchmarkApply(b, size) })
	}
}

func benchmarkApply(b *testing.B, size int) {
	b.Helper()
	m := open(b, b.TempDir(), fsm.Options{})
	rng := rand.New(rand.NewPCG(1, 2))
	state := make([]byte, 1<<10)
	for i := range state {
		state[i] = "abcdefghijklmnopqrstuvwxyz0123456789 {}:,\"\n"[rng.IntN(43)]
	}
	content := record.EncodeKeyframe(state)
	const agents = 1000
	heads := make([]uint64, agents)
	var index uint64
	b.ReportAllocs()
	for n := 0; b.Loop(); n += size {
		var encoded [][]byte
		for i := range size {
			at := (n + i) % agents
			expect := heads[at]
			heads[at]++
			s := &history.Save{
				Agent: hawser.AgentID{Namespace: "default", Name: fmt.Sprintf("crew/agent-%d", at)}, Expect: &expect,
				Request: history.Request{Seen: expect}, Instance: "bench-1", ContentType: "application/json", Content: content,
			}
			binary.BigEndian.PutUint64(s.Request.Nonce[:], uint64(n+i))
			encoded = append(encoded, fsm.AppendCommand(nil, s))
		}
		index++
		out, err := m.Apply([]fsm.Entry{{Index: index, Term: 1, Kind: fsm.EntryCommand, Data: fsm.AppendBatch(nil, fsm.BatchID{}, int64(index), encoded)}})
		if err != nil {
			b.Fatal(err)
		}
		for _, res := range out[0].Results {
			if res.Err != nil {
				b.Fatal(res.Err)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*size), "ns/save")
}

// BenchmarkDelta applies conditional saves of roughly 60-byte deltas to 1 KiB states, 16 per entry,
// to a thousand agents in turn. It saves a keyframe when a chain is full. One operation is one
// entry.
func BenchmarkDelta(b *testing.B) {
	const agents, size = 1000, 16
	m := open(b, b.TempDir(), fsm.Options{})
	d := newDriver(b, m)
	state := bytes.Repeat([]byte("0123456789abcdef"), 64)
	rand.NewChaCha8([32]byte{1}).Read(state)
	keyframe := record.EncodeKeyframe(state)
	delta, ok := record.EncodeDelta(state, append(bytes.Clone(state), bytes.Repeat([]byte("z"), 8)...))
	if !ok {
		b.Fatal("no delta")
	}
	heads := make([]uint64, agents)
	b.ReportAllocs()
	for n := 0; b.Loop(); n += size {
		commands := make([]fsm.Command, 0, size)
		for i := range size {
			at := (n + i) % agents
			s := &history.Save{Agent: agentID(fmt.Sprintf("crew/agent-%d", at)), Request: history.Request{Seen: heads[at]}, Instance: "bench-1", Content: keyframe}
			if heads[at]%65 != 0 { // the machine does not apply deltas, so the delta need not be correct
				s.Content, s.Base = delta, &history.Base{Number: heads[at]}
			}
			binary.BigEndian.PutUint64(s.Request.Nonce[:], uint64(n+i)+1)
			heads[at]++
			commands = append(commands, s)
		}
		d.apply(commands...)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*size), "ns/save")
}

// BenchmarkAgents saves random 600-byte states, 16 per entry, to random agents that have two
// versions each. The requests have Seen set to 0, as the requests of a new client do. A million
// agents take 2 GB of disk and a minute or two of setup. One operation is one entry.
func BenchmarkAgents(b *testing.B) {
	for _, agents := range []int{1_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprintf("agents=%d", agents), func(b *testing.B) { benchmarkAgents(b, agents) })
	}
}

func benchmarkAgents(b *testing.B, agents int) {
	b.Helper()
	const size = 16
	d := newDriver(b, open(b, b.TempDir(), fsm.Options{}))
	d.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	random := rand.NewChaCha8([32]byte{1})
	save := func(n int, agent func(i int) int) {
		commands := make([]fsm.Command, n)
		for i := range commands {
			state := make([]byte, 600)
			_, _ = random.Read(state) // documented never to fail
			s := &history.Save{Agent: agentID(fmt.Sprintf("growth/%d", agent(i))), Instance: "bench-1", Content: record.EncodeKeyframe(state)}
			_, _ = random.Read(s.Request.Nonce[:])
			commands[i] = s
		}
		d.apply(commands...)
	}
	for range 2 {
		for first := 0; first < agents; first += 100 {
			save(100, func(i int) int { return first + i })
		}
	}
	rng := rand.New(random)
	b.ReportAllocs()
	before, err := d.m.Metrics()
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		save(size, func(int) int { return rng.IntN(agents) })
	}
	after, err := d.m.Metrics()
	if err != nil {
		b.Fatal(err)
	}
	saves := float64(b.N * size)
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/saves, "ns/save")
	b.ReportMetric(float64(after.CacheHits+after.CacheMisses-before.CacheHits-before.CacheMisses)/saves, "blocks/save")
	b.ReportMetric(float64(after.CompactedBytes-before.CompactedBytes)/saves, "merged-B/save")
}

// BenchmarkWaiting scans 100,000 agents that have no waiting items. One call scans 5,000, as the
// console does every few seconds.
func BenchmarkWaiting(b *testing.B) {
	const agents = 100_000
	d := newDriver(b, open(b, b.TempDir(), fsm.Options{}))
	for first := 0; first < agents; first += 100 {
		commands := make([]fsm.Command, 100)
		for i := range commands {
			content := record.EncodeKeyframe(bytes.Repeat([]byte("state "), 100))
			s := &history.Save{Agent: agentID(fmt.Sprintf("fleet/%06d", first+i)), Instance: "bench-1", Content: content}
			binary.BigEndian.PutUint64(s.Request.Nonce[:], uint64(first+i+1))
			commands[i] = s
		}
		d.apply(commands...)
	}
	v, err := d.m.View()
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = v.Close() }() // any error would already have failed a read
	b.ReportAllocs()
	for b.Loop() {
		for after, calls := "", 1; ; calls++ {
			found, last, err := v.Waiting(hawser.DefaultNamespace, "", after, 1000)
			if err != nil || len(found) > 0 {
				b.Fatalf("%d found: %v", len(found), err)
			}
			if after = last; after == "" {
				break
			}
			if calls > agents {
				b.Fatal("the list has no end")
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*agents), "ns/agent")
}

// BenchmarkPrune prunes all except ten of an agent's thousand versions, at most 512 per command.
// Every 20th version is a keyframe, and the store has a thousand other agents. One operation is one
// agent.
func BenchmarkPrune(b *testing.B) {
	const versions, keep = 1000, 10
	m := open(b, b.TempDir(), fsm.Options{})
	d := newDriver(b, m)
	state := make([]byte, 4<<10)
	rand.NewChaCha8([32]byte{1}).Read(state)
	keyframe := record.EncodeKeyframe(state)
	delta, _ := record.EncodeDelta(state, append(bytes.Clone(state), "more"...))
	fill := func(id hawser.AgentID, versions int) {
		for n := 0; n < versions; {
			var commands []fsm.Command
			for ; n < versions && len(commands) < 100; n++ {
				s := &history.Save{Agent: id, Request: history.Request{Seen: uint64(n)}, Instance: "bench-1", Content: keyframe}
				if n%20 != 0 {
					s.Content, s.Base = delta, &history.Base{Number: uint64(n)}
				}
				binary.BigEndian.PutUint64(s.Request.Nonce[:], uint64(n)+1)
				commands = append(commands, s)
			}
			d.apply(commands...)
		}
	}
	for i := range 1000 {
		fill(agentID(fmt.Sprintf("other/%d", i)), 20)
	}
	for n := 0; b.Loop(); n++ {
		b.StopTimer()
		id := agentID(fmt.Sprintf("crew/agent-%d", n))
		fill(id, versions)
		if err := m.Flush(); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
		for from := uint64(1); from <= versions-keep; from += 512 {
			d.apply(&history.Prune{Agent: id, Ranges: []history.NumberRange{{From: from, To: min(from+511, versions-keep)}}})
		}
	}
	b.ReportMetric(float64(b.N*(versions-keep))/b.Elapsed().Seconds(), "versions/s")
}

// driver applies commands, and fails the test if the machine rejects one.
type driver struct {
	b     *testing.B
	m     *fsm.Machine
	index uint64
}

func newDriver(b *testing.B, m *fsm.Machine) *driver {
	b.Helper()
	return &driver{b: b, m: m}
}

func (d *driver) apply(commands ...fsm.Command) {
	d.b.Helper()
	d.index++
	out, err := d.m.Apply([]fsm.Entry{command(d.index, int64(d.index), commands...)})
	if err != nil {
		d.b.Fatal(err)
	}
	for _, res := range out[0].Results {
		if res.Err != nil {
			d.b.Fatal(res.Err)
		}
	}
}

// open opens a machine that is closed at the end of the test.
func open(tb testing.TB, dir string, opts fsm.Options) *fsm.Machine {
	tb.Helper()
	m, err := fsm.Open(dir, opts)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := m.Close(); err != nil {
			tb.Errorf("close: %v", err)
		}
	})
	return m
}

// BenchmarkExport exports the histories of agents that took turns saving small keyframes. One
// operation is one version.
func BenchmarkExport(b *testing.B) {
	const agents, versions, together = 8, 5000, 64
	m := open(b, b.TempDir(), fsm.Options{})
	var index uint64
	for n := 0; n < agents*versions; n += together {
		var encoded [][]byte
		for i := n; i < n+together; i++ {
			s := &history.Save{
				Agent:    hawser.AgentID{Namespace: "default", Name: fmt.Sprintf("load/%d", i%agents)},
				Request:  history.Request{Seen: uint64(i / agents)},
				Instance: "bench-1", ContentType: "text/plain", Content: record.EncodeKeyframe(fmt.Append(nil, i)),
			}
			binary.BigEndian.PutUint64(s.Request.Nonce[:], uint64(i))
			encoded = append(encoded, fsm.AppendCommand(nil, s))
		}
		index++
		if _, err := m.Apply([]fsm.Entry{{Index: index, Term: 1, Kind: fsm.EntryCommand, Data: fsm.AppendBatch(nil, fsm.BatchID{}, int64(index), encoded)}}); err != nil {
			b.Fatal(err)
		}
	}
	if err := m.Flush(); err != nil {
		b.Fatal(err)
	}
	b.ResetTimer()
	b.ReportAllocs()
	for n := 0; n < b.N; n += agents * versions {
		view, err := m.View()
		if err != nil {
			b.Fatal(err)
		}
		found := 0
		if err := view.Export(b.Context(), "", "", func(item snapshot.Item) error {
			if _, ok := item.(*snapshot.Version); ok {
				found++
			}
			return nil
		}); err != nil || found != agents*versions {
			b.Fatalf("%d versions: %v", found, err)
		}
		if err := view.Close(); err != nil {
			b.Fatal(err)
		}
	}
}
