// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/codec/record"
)

var chat = hawser.AgentID{Namespace: hawser.DefaultNamespace, Name: "chat"}

// testLeader is a Dispatcher on a real state machine, in virtual time.
type testLeader struct {
	Dispatcher
	t        *testing.T
	machine  *fsm.Machine
	stepDown context.CancelFunc
	views    atomic.Int64

	applying sync.Mutex
	entries  uint64
}

func startLeader(t *testing.T) *testLeader {
	t.Helper()
	m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	l := &testLeader{t: t, machine: m}
	l.apply(&fsm.LeaderStart{Term: 1, Node: "n1", ClusterID: [16]byte{1}, Generation: 1})
	l.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	ctx, cancel := context.WithCancel(t.Context())
	l.stepDown = cancel
	var running sync.WaitGroup
	running.Go(func() {
		view := func() (*fsm.View, error) { l.views.Add(1); return m.View() }
		l.Run(ctx, leader.Term{Submit: l.submit, View: view, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
	})
	t.Cleanup(func() {
		running.Wait()
		_ = m.Close()
	})
	synctest.Wait()
	return l
}

func (l *testLeader) submit(_ context.Context, c fsm.Command) (fsm.Result, error) {
	l.applying.Lock()
	defer l.applying.Unlock()
	l.entries++
	batch := fsm.AppendBatch(nil, fsm.BatchID{}, time.Now().UnixNano(), [][]byte{fsm.AppendCommand(nil, c)})
	applied, err := l.machine.Apply([]fsm.Entry{{Index: l.entries, Term: 1, Kind: fsm.EntryCommand, Data: batch}})
	if err != nil {
		return fsm.Result{}, err
	}
	l.OnApplied(applied)
	return applied[0].Results[0], applied[0].Results[0].Err
}

func (l *testLeader) apply(c fsm.Command) {
	l.t.Helper()
	if _, err := l.submit(l.t.Context(), c); err != nil {
		l.t.Fatal(err)
	}
}

// save creates an agent that is due after the given delay.
func (l *testLeader) save(name string, delay time.Duration) {
	l.t.Helper()
	l.apply(&history.Save{
		Agent: hawser.AgentID{Namespace: chat.Namespace, Name: name}, SHA256: sha256.Sum256(nil), Content: record.EncodeKeyframe(nil),
		Labels: map[string]string{hawser.LabelQueue: chat.Name, hawser.LabelWake: fmt.Sprint(time.Now().Add(delay).UnixMilli())},
	})
	synctest.Wait()
}

func (l *testLeader) request() Request {
	return Request{
		Claim: queue.Claim{Prefix: chat, Topics: []queue.Topic{{}}, Leases: []hawser.LeaseID{hawser.NewLeaseID()}, Instance: "worker", TTL: time.Minute},
		Wait:  time.Minute, Submit: l.submit,
	}
}

// ask starts a Claim call in a new goroutine, and returns once that call has either finished or
// blocked.
func (l *testLeader) ask(ctx context.Context, r Request) <-chan outcome {
	done := make(chan outcome, 1)
	go func() {
		grants, err := l.Claim(ctx, r)
		done <- outcome{grants, err}
	}()
	synctest.Wait()
	return done
}

// One due agent costs one log entry, however many calls wait, and the calls cause no work while no
// agent is due.
func TestDispatcher_WakesOnlyTheFirstCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLeader(t)
		l.save("chat/sleeper", time.Hour)
		var calls []<-chan outcome
		for range 16 {
			calls = append(calls, l.ask(t.Context(), l.request()))
		}
		views := l.views.Load()
		if time.Sleep(50 * time.Second); l.views.Load() != views {
			t.Errorf("%d reads while no agent was due", l.views.Load()-views)
		}
		before, _ := l.machine.Applied()
		l.save("chat/a", 0)
		if o := <-calls[0]; o.err != nil || len(o.Claims) != 1 {
			t.Fatalf("the first call got %+v", o)
		}
		for _, call := range calls[1:] {
			if o := <-call; o.err != nil || len(o.Claims) != 0 {
				t.Errorf("a later call got %+v", o)
			}
		}
		if after, _ := l.machine.Applied(); after != before+2 {
			t.Errorf("a save and a claim took %d log entries", after-before)
		}
	})
}

// If a worker cancels its call while the command that claims an agent for it is in flight, the next
// waiting call gets that agent at once.
func TestDispatcher_ReleasesUndeliveredClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLeader(t)
		ctx, hangUp := context.WithCancel(t.Context())
		leaving := l.request()
		leaving.Submit = func(ctx context.Context, c fsm.Command) (fsm.Result, error) {
			hangUp()
			return l.submit(ctx, c)
		}
		first, second := l.ask(ctx, leaving), l.ask(t.Context(), l.request())
		began := time.Now()
		l.save("chat/a", 0)
		if o := <-first; !errors.Is(o.err, context.Canceled) {
			t.Errorf("the canceled call got %+v", o)
		}
		if o := <-second; len(o.Claims) != 1 || o.Claims[0].Failures != 0 || time.Since(began) > time.Second {
			t.Errorf("after %s, the next call got %+v", time.Since(began), o)
		}
	})
}

// A retry of a worker's call replaces the earlier attempt if that attempt is still waiting. If the
// earlier attempt has ended, the retry returns the claims that it was granted.
func TestDispatcher_Retries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLeader(t)
		r := l.request()
		first, second := l.ask(t.Context(), r), l.ask(t.Context(), r)
		l.save("chat/a", 0)
		replaced, granted, repeated := <-first, <-second, <-l.ask(t.Context(), r)
		if len(replaced.Claims) != 0 || len(granted.Claims) != 1 || len(repeated.Claims) != 1 || repeated.Claims[0].Token != granted.Claims[0].Token {
			t.Errorf("got %+v, %+v and %+v", replaced, granted, repeated)
		}
	})
}

// After a restore, a waiting call gets a limited agent when the grace period ends. The extension of
// that period costs one log entry.
func TestDispatcher_WakesWhenTheGraceEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLeader(t)
		l.apply(&history.ImportStart{Archive: hawser.Hash{1}})
		l.apply(&history.ImportEnd{Archive: hawser.Hash{1}})
		l.apply(&history.Save{
			Agent: hawser.AgentID{Namespace: chat.Namespace, Name: "chat/a"}, SHA256: sha256.Sum256(nil), Content: record.EncodeKeyframe(nil),
			Labels: map[string]string{hawser.LabelQueue: chat.Name, hawser.LabelWake: "0", hawser.LabelLimit: "k", hawser.LabelConcurrency: "1"},
		})
		waiting := l.ask(t.Context(), l.request())
		time.Sleep(10 * time.Second)
		l.apply(&fsm.Continue{Cluster: [16]byte{2}})
		began := time.Now()
		before, _ := l.machine.Applied()
		o := <-waiting
		if late := time.Since(began) - queue.RestoreGrace; len(o.Claims) != 1 || late < 0 || late > 10*time.Millisecond {
			t.Errorf("%s after the grace period, the call got %+v", late, o)
		}
		if after, _ := l.machine.Applied(); after != before+2 {
			t.Errorf("the extension and the claim took %d log entries", after-before)
		}
	})
}

func TestDispatcher_EndsCallsWithTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLeader(t)
		waiting := l.ask(t.Context(), l.request())
		l.stepDown()
		for _, o := range []outcome{<-waiting, <-l.ask(t.Context(), l.request())} {
			if !errors.Is(o.err, hawser.ErrUnavailable) {
				t.Errorf("got %+v", o)
			}
		}
	})
}
