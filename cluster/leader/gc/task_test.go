// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
)

// hangingView is a view whose scan for prunable versions blocks until the channel is closed.
type hangingView struct {
	fakeView
	until <-chan struct{}
}

func (v hangingView) PruneScan(after hawser.AgentID, limit int, now time.Time) ([]history.Prunable, hawser.AgentID, bool, error) {
	<-v.until
	return v.fakeView.PruneScan(after, limit, now)
}

// rejecting makes all proposals of type T fail while isBroken returns true.
func rejecting[T fsm.Command](j *Janitor, isBroken func() bool) {
	submit := j.term.Submit
	j.term.Submit = func(ctx context.Context, c fsm.Command) (fsm.Result, error) {
		if _, matches := c.(T); matches && isBroken() {
			return fsm.Result{}, hawser.ErrOverloaded
		}
		return submit(ctx, c)
	}
}

// Claim: while one task has endless work, hangs or fails, all other work gets done. Only that task
// is reported as unfinished, and only until it has recovered.
func TestJanitor_NoTaskStarvesAnother(t *testing.T) {
	for name, tc := range map[string]struct {
		task string
		// stall stalls the task until ctx ends.
		stall func(ctx context.Context, m *fakeMachine, j *Janitor)
	}{
		"endless pass": {"retention", func(ctx context.Context, m *fakeMachine, _ *Janitor) {
			m.due[agentID("a")] = []history.NumberRange{{From: 1, To: 1 << 50}}
			context.AfterFunc(ctx, func() {
				fakeView{m}.locked(func(m *fakeMachine) {
					clear(m.due)
					m.stamp++
				})
			})
		}},
		"hanging scan": {"retention", func(ctx context.Context, m *fakeMachine, j *Janitor) {
			j.open = func() (view, error) { return hangingView{fakeView{m}, ctx.Done()}, nil }
		}},
		"failing prunes": {"retention", func(ctx context.Context, m *fakeMachine, j *Janitor) {
			m.due[agentID("a")] = []history.NumberRange{{From: 1, To: 1}}
			rejecting[*history.Prune](j, func() bool { return ctx.Err() == nil })
		}},
		"failing expiry of uploads": {"expired-records", func(ctx context.Context, m *fakeMachine, j *Janitor) {
			m.uploads = []history.Upload{{ID: [16]byte{1}, TouchedAt: time.Now().Add(-time.Hour)}}
			rejecting[*history.ExpireUploads](j, func() bool { return ctx.Err() == nil })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFake()
				j := m.janitor()
				ctx, repair := context.WithCancel(t.Context())
				defer repair()
				tc.stall(ctx, m, j)
				stepDown := runJob(t, j.run)
				time.Sleep(5 * tickInterval)
				wantOtherWorkDone(t, m)
				wantStalled(t, j, tc.task)
				repair()
				time.Sleep(2 * passInterval)
				wantStalled(t, j, "")
				stepDown()
				if ages := j.Unfinished(); len(ages) > 0 {
					t.Errorf("a node that does not lead reports %v", ages)
				}
			})
		})
	}
}

// wantOtherWorkDone adds work for several tasks, and checks that it is done within 90 seconds.
func wantOtherWorkDone(t *testing.T, m *fakeMachine) {
	t.Helper()
	m.inspect(func() {
		m.level = 1
		m.events = retainedEvents + 1
		m.garbage[agentID("deleted")] = 3
		m.idle = map[hawser.AgentID]bool{agentID("idle"): true}
		m.tombs = []hawser.AgentID{agentID("old")}
		m.trash = map[hawser.AgentID]time.Time{agentID("trashed"): time.Now().Add(-trashTTL)}
		m.erasures = []history.Erasure{{Agent: agentID("a"), Segment: 1, To: 3, Base: 1, Next: 3}}
	})
	time.Sleep(90 * time.Second)
	m.inspect(func() {
		for what, left := range map[string]int{
			"levels": 2 - int(m.level), "events": int(m.events - retainedEvents), "deleted agents": len(m.garbage),
			"idle agents": len(m.idle), "tombstones": len(m.tombs), "trashed agents": len(m.trash), "erasures": len(m.erasures),
		} {
			if left != 0 {
				t.Errorf("%d %s are left, want 0", left, what)
			}
		}
	})
}

func wantStalled(t *testing.T, j *Janitor, want string) {
	t.Helper()
	ages := j.Unfinished()
	for _, task := range j.tasks() {
		if age := ages[task.name]; (age > passInterval) != (task.name == want) {
			t.Errorf("%s is unfinished for %v, want only %q to be stalled", task.name, age, want)
		}
	}
}
