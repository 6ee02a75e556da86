// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package watch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
)

// log is a fake event log, whose oldest events can be trimmed.
type log struct {
	mu      sync.Mutex
	events  []hawser.Event
	head    hawser.Revision
	trimmed hawser.Revision
}

type logView struct{ log }

func (l *log) view() (View, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &logView{events: slices.Clone(l.events), head: l.head, trimmed: l.trimmed}, nil
}

func (v *logView) Events(after hawser.Revision, limit int) (events []hawser.Event, _ error) {
	for _, e := range v.events {
		if e.Revision <= max(after, v.trimmed) {
			continue
		}
		if len(events) >= limit && events[len(events)-1].Revision != e.Revision {
			break
		}
		events = append(events, e)
	}
	return events, nil
}

func (v *logView) EventBounds() (trimmed, newest hawser.Revision, count uint64) {
	return v.trimmed, v.head, uint64(len(v.events))
}
func (v *logView) Info() fsm.Info { return fsm.Info{Generation: 77, Revision: v.head} }
func (v *logView) Close() error   { return nil }

// commit adds one revision with n events to the fake log.
func (l *log) commit(h *Hub, name string, n int) {
	l.mu.Lock()
	l.head++
	res := fsm.Result{Revision: l.head}
	for i := range n {
		res.Events = append(res.Events, hawser.Event{
			Kind: hawser.EventVersionSaved, Revision: l.head, Name: hawser.AgentID{Namespace: "default", Name: name}, Number: uint64(i),
		})
	}
	l.events = append(l.events, res.Events...)
	l.mu.Unlock()
	if h != nil {
		h.OnApplied([]fsm.Applied{{Results: []fsm.Result{res}}})
	}
}

func start(t *testing.T, l *log, cfg Config) *Hub {
	t.Helper()
	cfg.View = l.view
	h, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Close)
	return h
}

func subscribe(t *testing.T, h *Hub, f Filter, after hawser.Revision) *Subscription {
	t.Helper()
	f.Namespace = "default"
	s, err := h.Subscribe(f, after)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

// For any ring size, starting position and reader speed, every matching event is delivered exactly
// once and in order, and the events of one revision arrive together. Method: run random commits
// concurrently with readers of every kind of filter, and compare with the log.
func TestHub_EveryEventOnce(t *testing.T) {
	l, rng := &log{}, rand.New(rand.NewPCG(testutil.Seed(t), 0))
	names := []string{"a", "b", "crew", "crew/a", "crew/b", "crewman"}
	for range 200 {
		l.commit(nil, names[rng.IntN(len(names))], rng.IntN(3))
	}
	h := start(t, l, Config{Events: 50, Behind: 1 << 30})
	const commits = 3000
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	for i, f := range []Filter{{}, {}, {Name: "a"}, {Prefix: "crew"}, {Prefix: "crew/"}, {Kinds: []hawser.EventKind{hawser.EventAgentDeleted}}, {Name: "crewman"}} {
		after := hawser.Revision(rng.IntN(200))
		s := subscribe(t, h, f, after)
		wg.Go(func() {
			got, err := read(ctx, s, 200+commits, i%2 == 0)
			if err != nil {
				t.Errorf("%+v: %v", f, err)
				return
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			want := slices.DeleteFunc(slices.Clone(l.events), func(e hawser.Event) bool { return e.Revision <= after || !s.matches(&e) })
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%+v after %d: %d events, expected %d", f, after, len(got), len(want))
			}
		})
	}
	for range commits {
		l.commit(h, names[rng.IntN(len(names))], rng.IntN(3))
	}
	l.commit(h, "a", 0)
	wg.Wait()
}

// read collects the events of s until the subscription has reached the revision until.
func read(ctx context.Context, s *Subscription, until hawser.Revision, slowly bool) (all []hawser.Event, err error) {
	for s.UpTo() < until {
		waiting, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		events, _, err := s.Next(waiting)
		cancel()
		if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, events...)
		if slowly && rand.N(10) == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	return all, nil
}

// A subscription that starts at trimmed events fails, and the error contains the oldest available
// cursor.
func TestHub_Compacted(t *testing.T) {
	l := &log{}
	for range 100 {
		l.commit(nil, "a", 1)
	}
	l.trimmed = 60
	h := start(t, l, Config{Events: 10})
	s := subscribe(t, h, Filter{}, 30)
	_, _, err := s.Next(t.Context())
	compacted, ok := errors.AsType[*hawser.CompactedError](err)
	if !ok || compacted.Oldest != (hawser.Cursor{Generation: 77, Revision: 60}) {
		t.Fatalf("%v", err)
	}
	if events, _, err := subscribe(t, h, Filter{}, 60).Next(t.Context()); err != nil || events[0].Revision != 61 {
		t.Errorf("%v, %v", events, err)
	}
}

// A watcher that had caught up and falls too far behind fails with a clear error, and nothing is
// buffered for it.
func TestHub_SlowWatcher(t *testing.T) {
	l := &log{}
	h := start(t, l, Config{Events: 10, Behind: 100})
	s := subscribe(t, h, Filter{}, 0)
	l.commit(h, "a", 1)
	if _, _, err := s.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 200 {
		l.commit(h, "a", 1)
	}
	if _, upTo, err := s.Next(t.Context()); !errors.Is(err, hawser.ErrOverloaded) || upTo < 1 {
		t.Errorf("up to %d: %v", upTo, err)
	}
}

// The number of watchers is limited, closing one frees a slot, and closing the hub ends them all.
func TestHub_Bounds(t *testing.T) {
	l := &log{}
	h := start(t, l, Config{Subscriptions: 2})
	first := subscribe(t, h, Filter{}, 0)
	second := subscribe(t, h, Filter{Prefix: "crew"}, 0)
	if _, err := h.Subscribe(Filter{}, 0); !errors.Is(err, hawser.ErrOverloaded) {
		t.Fatal(err)
	}
	first.Close()
	first.Close()
	third := subscribe(t, h, Filter{}, 0)
	if h.open != 2 {
		t.Errorf("%d are open", h.open)
	}
	done := make(chan error)
	for _, s := range []*Subscription{second, third} {
		go func() { _, _, err := s.Next(t.Context()); done <- err }()
	}
	h.Close()
	for range 2 {
		if err := <-done; !errors.Is(err, hawser.ErrUnavailable) {
			t.Error(err)
		}
	}
}

// After the state is replaced by a newer one that the hub never saw, watchers continue from the new
// event log.
func TestHub_MachineIsReplaced(t *testing.T) {
	l := &log{}
	h := start(t, l, Config{})
	s := subscribe(t, h, Filter{}, 0)
	l.commit(h, "a", 1)
	if _, _, err := s.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 50 {
		l.commit(nil, "a", 1) // the nil argument hides this commit from the Hub
	}
	l.commit(h, "a", 1)
	got, err := read(t.Context(), s, 52, false)
	if err != nil || len(got) != 51 || got[0].Revision != 2 {
		t.Errorf("%d events, %v", len(got), err)
	}
	for range 5 {
		l.commit(nil, "b", 1)
	}
	if err := h.Reset(); err != nil {
		t.Fatal(err)
	}
	if got, err := read(t.Context(), s, 57, false); err != nil || len(got) != 5 {
		t.Errorf("%d events, %v", len(got), err)
	}
}

// The revision that a transaction without a record skips does not make the watchers read the event log.
func TestHub_TransactionSkipsARevision(t *testing.T) {
	h := start(t, &log{}, Config{})
	s := subscribe(t, h, Filter{}, 0)
	event := hawser.Event{Kind: hawser.EventTxnCommitted, Revision: 2, Name: hawser.AgentID{Namespace: "default", Name: "a"}}
	h.OnApplied([]fsm.Applied{{Results: []fsm.Result{{Revision: 2, Txn: &hawser.TxnInfo{}, Events: []hawser.Event{event}}}}})
	if events, step, err := s.poll(); err != nil || step == readLog || len(events) != 1 {
		t.Errorf("got %v and the step %d (%v), want the event from memory", events, step, err)
	}
}
