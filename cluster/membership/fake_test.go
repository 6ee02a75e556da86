// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/policy"
)

// fakeRaft commits every change immediately, unless configured otherwise.
type fakeRaft struct {
	mu       sync.Mutex
	self     string
	leader   string
	term     uint64
	commit   uint64
	last     uint64
	conf     Configuration
	fail     error
	pending  bool // if true, changes are appended but not committed
	calls    []string
	transfer string // the node that becomes leader if Transfer gets no target
}

func newFakeRaft(voters ...string) *fakeRaft {
	r := &fakeRaft{self: voters[0], leader: voters[0], term: 3, commit: 10, last: 10, conf: Configuration{Index: 1}}
	for _, id := range voters {
		r.conf.Servers = append(r.conf.Servers, Server{ID: id, Voter: true})
	}
	return r
}

func (r *fakeRaft) lock() func() { r.mu.Lock(); return r.mu.Unlock }

func (r *fakeRaft) IsLeader() bool      { defer r.lock()(); return r.leader == r.self }
func (r *fakeRaft) Leader() string      { defer r.lock()(); return r.leader }
func (r *fakeRaft) Term() uint64        { defer r.lock()(); return r.term }
func (r *fakeRaft) CommitIndex() uint64 { defer r.lock()(); return r.commit }
func (r *fakeRaft) LastIndex() uint64   { defer r.lock()(); return r.last }

func (r *fakeRaft) Configuration() Configuration {
	defer r.lock()()
	return Configuration{Index: r.conf.Index, Servers: slices.Clone(r.conf.Servers)}
}

func (r *fakeRaft) change(call string, prev uint64, do func()) error {
	defer r.lock()()
	r.calls = append(r.calls, call)
	if r.fail != nil {
		return r.fail
	}
	if prev != 0 && prev != r.conf.Index {
		return fmt.Errorf("configuration has index %d, not %d", r.conf.Index, prev)
	}
	do()
	r.last++
	r.conf.Index = r.last
	if !r.pending {
		r.commit = r.last
	}
	return nil
}

func (r *fakeRaft) AddStandby(_ context.Context, id string) error {
	return r.change("add "+id, 0, func() { r.conf.Servers = append(r.conf.Servers, Server{ID: id}) })
}

func (r *fakeRaft) Promote(_ context.Context, id string, prev uint64) error {
	return r.change("promote "+id, prev, func() {
		r.conf.Servers[slices.Index(r.conf.Servers, Server{ID: id})].Voter = true
	})
}

func (r *fakeRaft) Remove(_ context.Context, id string, prev uint64) error {
	return r.change("remove "+id, prev, func() {
		r.conf.Servers = slices.DeleteFunc(r.conf.Servers, func(s Server) bool { return s.ID == id })
	})
}

func (r *fakeRaft) Demote(_ context.Context, id string, prev uint64) error {
	return r.change("demote "+id, prev, func() {
		r.conf.Servers[slices.IndexFunc(r.conf.Servers, func(s Server) bool { return s.ID == id })].Voter = false
	})
}

func (r *fakeRaft) Transfer(_ context.Context, id string) error {
	if id == "" {
		id = r.transfer
	}
	return r.change("transfer "+id, 0, func() { r.leader = id })
}

func (r *fakeRaft) did() []string {
	defer r.lock()()
	calls := r.calls
	r.calls = nil
	return calls
}

// fakeMembers implements Progress and Gossip.
type fakeMembers struct {
	mu     sync.Mutex
	lag    map[string]uint64 // lag of the members that answer
	last   map[string]time.Time
	gossip map[string]policy.Liveness
}

func newFakeMembers(ids ...string) *fakeMembers {
	m := &fakeMembers{lag: map[string]uint64{}, last: map[string]time.Time{}, gossip: map[string]policy.Liveness{}}
	for _, id := range ids {
		m.alive(id, 0)
	}
	return m
}

func (m *fakeMembers) alive(id string, lag uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lag[id], m.gossip[id] = lag, policy.Alive
}

// stop makes the member id stop responding, and sets its gossip state to says.
func (m *fakeMembers) stop(id string, says policy.Liveness) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.lag[id]; ok {
		m.last[id] = time.Now()
	}
	delete(m.lag, id)
	m.gossip[id] = says
}

func (m *fakeMembers) Follower(id string) (Follower, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if lag, ok := m.lag[id]; ok {
		return Follower{Contact: time.Now(), Lag: lag}, true
	}
	at, ok := m.last[id]
	return Follower{Contact: at}, ok
}

func (m *fakeMembers) liveness(id string) policy.Liveness {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.gossip[id]
}

// memStore is a Store in memory that counts writes.
type memStore struct {
	mu     sync.Mutex
	state  datadir.State
	writes int
	fail   error
}

func newMemStore(id string) *memStore { return &memStore{state: datadir.NewState(id)} }

func (m *memStore) State() datadir.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Clone()
}

func (m *memStore) Update(change func(*datadir.State) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.state.Clone()
	if err := change(&next); err != nil {
		return err
	}
	if err := next.Validate(); err != nil {
		return err
	}
	if reflect.DeepEqual(m.state, next) {
		return nil
	}
	if m.fail != nil {
		return m.fail
	}
	m.state = next
	m.writes++
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
