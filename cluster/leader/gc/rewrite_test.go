// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: building a keyframe needs no second copy of the state besides the compressed one. Method:
// check that for a highly compressible state, the total allocation is smaller than the state.
func TestJanitor_KeyframeMemory(t *testing.T) {
	testutil.Medium(t)
	testutil.SkipUnderRace(t)
	m := newFake()
	id := agentID("a")
	m.states[id] = make([]byte, 64<<20)
	j := m.janitor()
	var before, after runtime.MemStats
	for range 2 { // the first run fills the buffer pools, so only the second is measured
		runtime.ReadMemStats(&before)
		content, parts, err := j.keyframe(history.Rewrite{Agent: id, Number: 9})
		if err != nil || content.Size != 64<<20 || len(content.Data)+len(parts) == 0 {
			t.Fatalf("%+v, %v", content, err)
		}
		runtime.ReadMemStats(&after)
	}
	if got := after.TotalAlloc - before.TotalAlloc; got > 40<<20 {
		t.Errorf("%d bytes for a state of 64 MiB", got)
	}
}

// machine is a real state machine that applies commands immediately.
type machine struct {
	*fsm.Machine
	t     *testing.T
	index uint64
	// now is the time of the next entry, apart from one nanosecond per entry.
	now int64
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem(), MemTableBytes: 1 << 20, CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return &machine{Machine: m, t: t}
}

func (m *machine) submit(_ context.Context, c fsm.Command) (fsm.Result, error) {
	m.t.Helper()
	m.index++
	batch := fsm.AppendBatch(nil, fsm.BatchID{}, m.now+int64(m.index), [][]byte{fsm.AppendCommand(nil, c)})
	out, err := m.Apply([]fsm.Entry{{Index: m.index, Term: 1, Kind: fsm.EntryCommand, Data: batch}})
	if err != nil {
		m.t.Fatal(err)
	}
	return out[0].Results[0], out[0].Results[0].Err
}

func (m *machine) must(c fsm.Command) fsm.Result {
	m.t.Helper()
	res, err := m.submit(m.t.Context(), c)
	if err != nil {
		m.t.Fatal(err)
	}
	return res
}

// Claim: after a state has shrunk, the janitor frees the space of removed versions even if that
// space holds only the initial keyframe. The remaining version's content does not change.
func TestJanitor_Shrunken(t *testing.T) {
	m, id := newMachine(t), agentID("a")
	m.must(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	large := make([]byte, 100<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	small := large[5000:6000]
	delta, ok := record.EncodeDelta(large, small)
	if !ok {
		t.Fatal("no delta")
	}
	first := m.must(&history.Save{Agent: id, SHA256: sha256.Sum256(large), Content: record.EncodeKeyframe(large)})
	m.must(&history.Save{
		Agent: id, Request: history.Request{Nonce: hawser.Nonce{1}, Seen: 1}, SHA256: sha256.Sum256(small), Size: uint64(len(small)), Content: delta,
		Base: &history.Base{Number: 1, SHA256: first.Version.SHA256},
	})
	m.must(&history.Prune{Agent: id, Ranges: []history.NumberRange{{From: 1, To: 1}}})

	j := &Janitor{Pacer: &flowcontrol.Pacer{}}
	j.begin(leader.Term{Submit: m.submit, Now: time.Now, Logger: slog.New(slog.DiscardHandler)}, func() (view, error) { return m.View() })
	j.rewriting.push([]gaps{{agent: id, ends: []uint64{1}}})
	j.rewrite(t.Context())
	if s := j.Stats(); s.Rewrites != 1 || s.Freed < int64(len(large)-len(small)) {
		t.Errorf("%+v", s)
	}
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if _, got, err := v.Materialise(id, 2); err != nil || !bytes.Equal(got, small) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if info, _, err := v.Segment(1); err != nil || len(info.Entries) != 1 || info.Entries[0].Bytes > 1100 {
		t.Errorf("%+v, %v", info, err)
	}
}

// Claim: small rewrites share log entries, and rewrites that the queue has dropped follow without a
// pause. Method: call the tasks directly, until they wait.
func TestJanitor_RewritesManyAgents(t *testing.T) {
	const agents = 5 * walkAgents
	m := newFake()
	j := m.janitor()
	for j.walk(t.Context()) != notDue { // the walk after the election finds nothing
		continue
	}
	var list []gaps
	for i := range agents {
		id := agentID(fmt.Sprint("a", i))
		m.states[id] = []byte("state")
		m.dead[id] = history.Rewrite{Agent: id, Number: 9, Segment: uint64(i + 1), Dead: 1 << 20, Keyframe: 1000}
		list = append(list, gaps{agent: id, ends: []uint64{8}})
	}
	// Each command waits until a whole batch has been proposed.
	var waiting sync.WaitGroup
	waiting.Add(maxGroup)
	isShared := make(chan struct{})
	go func() { waiting.Wait(); close(isShared) }()
	j.term.Submit = func(ctx context.Context, c fsm.Command) (fsm.Result, error) {
		waiting.Done()
		select {
		case <-isShared:
		case <-time.After(time.Minute):
			panic("a rewrite was proposed alone")
		}
		return m.submit(ctx, c)
	}
	j.rewriting.push(list[:maxGroup])
	if got := j.Backlog().Rewrites; got != maxGroup {
		t.Errorf("the backlog is %d agents, want %d", got, maxGroup)
	}
	j.rewrite(t.Context())

	j.term.Submit = m.submit
	j.rewriting.push(make([]gaps, maxRewriting+1))
	for j.walk(t.Context()) != notDue {
		continue
	}
	if got := j.Stats().Rewrites; got != agents {
		t.Errorf("the walk paused after %d rewrites, want %d", got, agents)
	}
	if got := j.Backlog(); got != (Backlog{}) {
		t.Errorf("the backlog is %+v, want none", got)
	}
}

// longHistories is a view in which each history has endless pages, and nothing to rewrite.
type longHistories struct{ fakeView }

func (longHistories) Rewrites(hawser.AgentID, uint64) ([]history.Rewrite, uint64, error) {
	time.Sleep(fruitlessBudget / 5)
	return nil, 1, nil
}

// Claim: a full walk that finds nothing keeps to its budget, even within one agent's history.
func TestJanitor_FruitlessWalkKeepsItsBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.states[agentID("a")] = []byte("state")
		m.dead[agentID("a")] = history.Rewrite{}
		j := m.janitor()
		j.open = func() (view, error) { return longHistories{fakeView{m}}, nil }
		start := time.Now()
		j.walk(t.Context())
		if took := time.Since(start); took != fruitlessBudget {
			t.Errorf("the walk took %v of virtual time, want %v", took, fruitlessBudget)
		}
	})
}
