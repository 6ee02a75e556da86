// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package reference computes the data that a cluster held at any moment, and compares it with a backup.
//
// A [Log] records the cluster's committed Raft entries, and replays them in a state machine of its own.
// The result therefore depends neither on a backup file, nor on the code that reads one.
package reference

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/snapshot"
)

// Log holds the committed entries of one cluster. The zero value is an empty log. It is safe for
// concurrent use.
type Log struct {
	mu      sync.Mutex
	entries []entry
}

// entry is a committed entry, with the true time at which the first node applied it.
type entry struct {
	fsm.Entry

	committed time.Time
}

// Add records an entry that a node applies at the true time now. It ignores an entry that another node
// has applied first.
func (l *Log) Add(index, term uint64, data []byte, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.entries); n == 0 || index > l.entries[n-1].Index {
		l.entries = append(l.entries, entry{fsm.Entry{Index: index, Term: term, Kind: fsm.EntryCommand, Data: bytes.Clone(data)}, now})
	}
}

// Moment selects a point between two entries of a [Log]. It reports whether a replay has reached that
// point.
type Moment func(*replay) (bool, error)

// Now returns the moment after the newest entry.
func (l *Log) Now() Moment {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.entries)
	return func(r *replay) (bool, error) { return r.applied == n, nil }
}

// Imported returns the moment at which the import of an archive has ended.
func Imported() Moment {
	return func(r *replay) (bool, error) {
		info := r.machine.Info()
		return !info.Importing && info.Revision > 0, nil
	}
}

// maxAhead is the max time by which a cluster's clock is ahead of the true time.
const maxAhead = 250 * time.Millisecond

// At returns the moment at a cluster time. It follows every entry that was committed by then, and
// precedes every entry with a later time stamp. If entries were in flight at that time, the revision and
// the position in h select a moment among them.
func At(t time.Time, h snapshot.Header) Moment {
	return func(r *replay) (_ bool, err error) {
		switch {
		case r.machine.Info().Importing:
			return false, nil
		case r.next.After(t):
			return true, nil
		case r.nextCommitted.Add(maxAhead).Before(t):
			return false, nil
		}
		view, err := r.machine.View()
		if err != nil {
			return false, err
		}
		position, err := view.Position()
		return position.Offset >= h.Position.Offset && view.Info().Revision >= h.Revision, errors.Join(err, view.Close())
	}
}

// replay is a state machine that has applied the first entries of a log.
type replay struct {
	machine *fsm.Machine
	applied int
	// next is the cluster time of the following entry, and nextCommitted is the true time of its commit.
	next, nextCommitted time.Time
}

// States replays the log once, and returns the cluster's data at each of the moments.
func (l *Log) States(ctx context.Context, moments []Moment) (_ []*State, err error) {
	l.mu.Lock()
	entries := l.entries
	l.mu.Unlock()
	machine, err := fsm.Open("/reference", fsm.Options{FS: simdisk.New(0).FS(), CacheBytes: 4 << 20, MemTableBytes: 16 << 20})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, machine.Discard()) }()
	states, left := make([]*State, len(moments)), len(moments)
	for r := (&replay{machine: machine}); ; r.applied++ {
		if err := r.peek(entries); err != nil {
			return nil, err
		}
		found, err := r.collect(ctx, moments, states)
		if left -= found; left == 0 || err != nil {
			return states, err
		}
		if r.applied == len(entries) {
			return nil, fmt.Errorf("the log ends before %d of the moments", left)
		}
		if _, err := machine.Apply([]fsm.Entry{entries[r.applied].Entry}); err != nil {
			return nil, err
		}
	}
}

// peek sets the times of the next entry. If there is none, its cluster time is after all others.
func (r *replay) peek(entries []entry) error {
	if r.applied == len(entries) {
		r.next = time.Unix(1<<40, 0)
		return nil
	}
	batch, err := fsm.DecodeBatch(entries[r.applied].Data)
	if err != nil {
		return err
	}
	r.next, r.nextCommitted = time.Unix(0, max(batch.Time, r.machine.Info().Time.UnixNano())), entries[r.applied].committed
	return nil
}

// collect fills in the states of the moments that the replay has just reached, and returns their number.
func (r *replay) collect(ctx context.Context, moments []Moment, states []*State) (found int, err error) {
	var state *State
	for i, isReached := range moments {
		if states[i] != nil {
			continue
		}
		ok, err := isReached(r)
		if ok && err == nil && state == nil {
			state, err = r.state(ctx)
		}
		if err != nil {
			return 0, err
		}
		if ok {
			states[i], found = state, found+1
		}
	}
	return found, nil
}

func (r *replay) state(ctx context.Context) (_ *State, err error) {
	view, err := r.machine.View()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	access, err := view.ExportAccess()
	if err != nil {
		return nil, err
	}
	b := newBuilder()
	add := func(item snapshot.Item) error {
		a, ok := item.(*snapshot.Agent)
		if !ok || !view.HasFences() {
			return b.add(item)
		}
		stored, err := view.Tx().Agent(a.ID) // an export that loses the fence must differ from this state
		if err != nil {
			return err
		}
		actual := *a
		actual.Fenced = stored.Fenced
		return b.add(&actual)
	}
	err = errors.Join(access.Each(b.add), view.ExportAll(ctx, "", "", add))
	return b.finish(), err
}
