// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"cmp"
	"context"
	"crypto/sha256"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// fakeMachine executes the janitor's commands, roughly as the state machine does.
type fakeMachine struct {
	mu    sync.Mutex
	level uint32
	stamp uint64
	// pausedUntil is set while retention is paused.
	pausedUntil time.Time
	// These maps are keyed by agent:
	//
	//   - garbage holds the number of reclaim commands that a deleted agent still needs.
	//   - due holds the version numbers that retention does not keep.
	//   - dead describes a segment with unused bytes that the janitor may rewrite.
	//   - states holds the state from which the janitor builds the keyframe for that rewrite.
	garbage map[hawser.AgentID]int
	due     map[hawser.AgentID][]history.NumberRange
	dead    map[hawser.AgentID]history.Rewrite
	states  map[hawser.AgentID][]byte
	uploads []history.Upload
	// idle holds the expired agents.
	idle map[hawser.AgentID]bool
	// erasures lists the runs of consecutive removed versions whose bytes are still stored.
	erasures []history.Erasure
	refused  int // counts the erasures that failed because the delta was too large
	tombs    []hawser.AgentID
	// trash maps restorable deleted agents to their deletion times.
	trash  map[hawser.AgentID]time.Time
	events uint64
	// refuse, if set, is the error of every command.
	refuse error
	scans  int
	// revision grows by revisionsPerPrune with each Prune.
	revision, revisionsPerPrune hawser.Revision
	// tombstoneScans counts the scans of all tombstones.
	tombstoneScans int
	seen           []fsm.Command
}

func newFake() *fakeMachine {
	return &fakeMachine{
		level: 2, stamp: 7, garbage: map[hawser.AgentID]int{}, due: map[hawser.AgentID][]history.NumberRange{},
		dead: map[hawser.AgentID]history.Rewrite{}, states: map[hawser.AgentID][]byte{},
	}
}

func agentID(name string) hawser.AgentID { return hawser.AgentID{Namespace: "default", Name: name} }

// janitor returns a Janitor at the start of a term.
func (m *fakeMachine) janitor() *Janitor {
	j := &Janitor{Garbage: m.garbageAgents, Level: func() uint32 { return 2 }, Pacer: &flowcontrol.Pacer{}}
	j.begin(leader.Term{Submit: m.submit, Now: time.Now, Logger: slog.New(slog.DiscardHandler)}, func() (view, error) { return fakeView{m}, nil })
	return j
}

// start starts a Janitor that leads until the test ends.
func (m *fakeMachine) start(t *testing.T) *Janitor {
	t.Helper()
	j := m.janitor()
	runJob(t, j.run)
	return j
}

// runJob runs a job until the test ends or the returned function is called. That function waits for
// the job.
func runJob(t *testing.T, run func(context.Context)) (stepDown func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var job sync.WaitGroup
	job.Go(func() { run(ctx) })
	stepDown = func() { cancel(); job.Wait() }
	t.Cleanup(stepDown)
	return stepDown
}

func (m *fakeMachine) garbageAgents(limit int) ([]hawser.AgentID, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	agents := slices.Collect(maps.Keys(m.garbage))
	return agents[:min(limit, len(agents))], nil
}

func (m *fakeMachine) submit(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	select {
	case <-time.After(3 * time.Millisecond):
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen = append(m.seen, c)
	if m.refuse != nil {
		return fsm.Result{}, m.refuse
	}
	switch c := c.(type) {
	case *history.Reclaim:
		if m.garbage[c.Agent]--; m.garbage[c.Agent] == 0 {
			delete(m.garbage, c.Agent)
		}
	case *fsm.RaiseLevel:
		m.level = c.Level
	case *history.ResumeRetention:
		m.pausedUntil = time.Time{}
		m.stamp++
	case *history.Prune:
		m.revision += m.revisionsPerPrune
		res := m.prune(c)
		return res, res.Err
	case *history.Expire:
		delete(m.idle, c.Agent)
	case *history.EraseFor:
		m.erasures = slices.DeleteFunc(m.erasures, func(e history.Erasure) bool { return e.Segment == c.Segment })
	case *history.ReplaceFor:
		m.erasures = slices.DeleteFunc(m.erasures, func(e history.Erasure) bool { return e.Segment == c.Segment })
		maps.DeleteFunc(m.dead, func(_ hawser.AgentID, r history.Rewrite) bool { return r.Segment == c.Segment && r.Stamp == c.Stamp })
	case *history.ExpireUploads:
		m.uploads = slices.DeleteFunc(m.uploads, func(u history.Upload) bool {
			return slices.Contains(c.Uploads, u.ID) && u.TouchedAt.UnixNano() < c.Before
		})
	case *fsm.TrimEvents:
		m.events -= min(m.events, 400_000, uint64(c.Before))
	case *history.EmptyTrash:
		for _, id := range c.Agents {
			if m.trash[id].UnixNano() < c.Before {
				delete(m.trash, id)
			}
		}
	case *history.PruneTombstones:
		m.tombs = slices.DeleteFunc(m.tombs, func(id hawser.AgentID) bool { return slices.Contains(c.Agents, id) })
	}
	return fsm.Result{}, nil
}

func (m *fakeMachine) prune(c *history.Prune) fsm.Result {
	if c.Stamp != m.stamp {
		return fsm.Result{Err: &hawser.Error{Code: hawser.CodeRefused}}
	}
	var res fsm.Result
	if len(m.due[c.Agent]) == 0 {
		return fsm.Result{Err: &hawser.Error{Code: hawser.CodeNotFound}}
	}
	for _, r := range c.Ranges {
		first := &m.due[c.Agent][0]
		if first.From != r.From || r.To > first.To {
			panic("pruned what was not due, or in another order")
		}
		res.Pruned += r.To - r.From + 1
		if first.From = r.To + 1; first.From > first.To {
			m.due[c.Agent] = m.due[c.Agent][1:]
		}
	}
	if len(m.due[c.Agent]) == 0 {
		delete(m.due, c.Agent)
	}
	return res
}

// inspect waits until the janitor is idle, and then calls show.
func (m *fakeMachine) inspect(show func()) {
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	show()
}

// of returns the commands of a type that were proposed.
func of[T fsm.Command](m *fakeMachine) (list []T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.seen {
		if c, ok := c.(T); ok {
			list = append(list, c)
		}
	}
	return list
}

// fakeView is a live view of the fake machine, not a snapshot.
type fakeView struct{ m *fakeMachine }

func (v fakeView) locked(use func(m *fakeMachine)) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	use(v.m)
}

func (v fakeView) Info() (info fsm.Info) {
	v.locked(func(m *fakeMachine) {
		info = fsm.Info{Level: m.level, RetentionPausedUntil: m.pausedUntil, Revision: m.revision}
	})
	return info
}

func (v fakeView) RetentionStamp() (stamp uint64) {
	v.locked(func(m *fakeMachine) { stamp = m.stamp })
	return stamp
}

func (v fakeView) PruneScan(after hawser.AgentID, limit int, _ time.Time) (items []history.Prunable, last hawser.AgentID, more bool, _ error) {
	v.locked(func(m *fakeMachine) {
		m.scans++
		ids := sorted(m.due, after)
		for _, id := range ids[:min(limit, len(ids))] {
			items = append(items, history.Prunable{Agent: id, Ranges: slices.Clone(m.due[id])})
			last = id
		}
		more = len(ids) > limit
	})
	return items, last, more, nil
}

func (v fakeView) Expired(after hawser.AgentID, limit int, _ time.Time) (list []history.Expire, last hawser.AgentID, more bool, _ error) {
	v.locked(func(m *fakeMachine) {
		ids := sorted(m.idle, after)
		for _, id := range ids[:min(limit, len(ids))] {
			list, last, more = append(list, history.Expire{Agent: id}), id, true
		}
	})
	return list, last, more, nil
}

// The janitor calls the next four methods only if it keeps a shortlist of agents to check, and the
// fake machine has too few agents for that.

func (fakeView) Prunable(hawser.AgentID, time.Time) (history.Prunable, error) { panic("unexpected") }

func (fakeView) Expiry(hawser.AgentID, time.Time) (history.Expire, bool, error) { panic("unexpected") }

func (fakeView) Events(hawser.Revision, int) ([]hawser.Event, error) { panic("unexpected") }

func (fakeView) EventBounds() (trimmed, newest hawser.Revision, count uint64) { panic("unexpected") }

func (v fakeView) AgentsAfter(after hawser.AgentID, limit int) (ids []hawser.AgentID, _ error) {
	v.locked(func(m *fakeMachine) { ids = sorted(m.states, after) })
	return ids[:min(limit, len(ids))], nil
}

func (v fakeView) Agent(id hawser.AgentID) (a hawser.Agent, _ error) {
	return hawser.Agent{ID: id, Version: &hawser.Version{}}, nil
}

func (v fakeView) Rewrites(id hawser.AgentID, before uint64) (list []history.Rewrite, next uint64, _ error) {
	if before == 0 {
		return nil, 100, nil // the newest segments need no rewrite
	}
	v.locked(func(m *fakeMachine) {
		if r, ok := m.dead[id]; ok {
			list = append(list, r)
		}
	})
	return list, 0, nil
}

func (v fakeView) RewritesAfter(id hawser.AgentID, _ uint64) ([]history.Rewrite, error) {
	list, _, err := v.Rewrites(id, 1)
	return list, err
}

func (fakeView) RecentRewrites(hawser.AgentID) ([]history.Rewrite, error) { return nil, nil }

// tooLong is the last version number of the only sequence of removed versions that the fake machine
// refuses to erase.
const tooLong = 65

func (v fakeView) Erasures(table.Place) (list []history.Erasure, last table.Place, _ error) {
	v.locked(func(m *fakeMachine) {
		if len(m.erasures) > 0 {
			list = []history.Erasure{m.erasures[0]}
		}
	})
	return list, last, nil
}

func (v fakeView) Erase(e history.Erasure) (*history.Erase, [][]byte, error) {
	if e.To == tooLong {
		v.locked(func(m *fakeMachine) { m.refused++ })
		return nil, nil, &hawser.Error{Code: hawser.CodeTooLarge, Op: "erase"}
	}
	c := &history.Erase{Segment: e.Segment}
	if e.To < 9 {
		return c, nil, nil
	}
	c.Content.Parts = 2
	return c, [][]byte{{1}, {2}}, nil
}

func (v fakeView) Materialise(id hawser.AgentID, number uint64) (version hawser.Version, state []byte, _ error) {
	v.locked(func(m *fakeMachine) { state = m.states[id] })
	return hawser.Version{Agent: id, Number: number, SHA256: sha256.Sum256(state)}, state, nil
}

func (v fakeView) Uploads(limit int) (list []history.Upload, _ error) {
	v.locked(func(m *fakeMachine) { list = slices.Clone(m.uploads[:min(limit, len(m.uploads))]) })
	return list, nil
}

func (v fakeView) ExpiredSessions(time.Time, int) ([]inbox.SessionRef, error) { return nil, nil }

func (v fakeView) Trashed(before time.Time, _ int) (list []hawser.AgentID, _ error) {
	v.locked(func(m *fakeMachine) {
		for id, at := range m.trash {
			if at.Before(before) {
				list = append(list, id)
			}
		}
	})
	return list, nil
}

func (v fakeView) Tombstones(_ time.Time, limit int) (list []hawser.AgentID, _ error) {
	v.locked(func(m *fakeMachine) {
		m.tombstoneScans++
		list = slices.Clone(m.tombs[:min(limit, len(m.tombs))])
	})
	return list, nil
}

// EventsToTrim reports events to remove as long as old events remain.
func (v fakeView) EventsToTrim(keep uint64, _ time.Time) (trim hawser.Revision, _ error) {
	v.locked(func(m *fakeMachine) {
		if m.events > keep {
			trim = hawser.Revision(m.events - keep)
		}
	})
	return trim, nil
}

func (v fakeView) Close() error { return nil }

func sorted[T any](of map[hawser.AgentID]T, after hawser.AgentID) []hawser.AgentID {
	ids := slices.SortedFunc(maps.Keys(of), func(a, b hawser.AgentID) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(ids, func(id hawser.AgentID) bool { return id.Name <= after.Name })
}
