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
	entries []fsm.Entry
}

// Add records an entry that a node applies. It ignores an entry that another node has applied first.
func (l *Log) Add(index, term uint64, data []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.entries); n == 0 || index > l.entries[n-1].Index {
		l.entries = append(l.entries, fsm.Entry{Index: index, Term: term, Kind: fsm.EntryCommand, Data: bytes.Clone(data)})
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

// At returns the moment at a cluster time. If several entries have exactly that time, the revision and
// the position in h select one of them.
func At(t time.Time, h snapshot.Header) Moment {
	return func(r *replay) (_ bool, err error) {
		if r.machine.Info().Importing || r.next.Before(t) {
			return false, nil
		}
		if r.next.After(t) {
			return true, nil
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
	// applied counts those entries, and next is the cluster time of the following entry.
	applied int
	next    time.Time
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
		if r.next, err = r.timeOfNext(entries); err != nil {
			return nil, err
		}
		found, err := r.collect(ctx, moments, states)
		if left -= found; left == 0 || err != nil {
			return states, err
		}
		if r.applied == len(entries) {
			return nil, fmt.Errorf("the log ends before %d of the moments", left)
		}
		if _, err := machine.Apply(entries[r.applied:][:1]); err != nil {
			return nil, err
		}
	}
}

// timeOfNext returns the cluster time of the next entry, or a time after all others if there is none.
func (r *replay) timeOfNext(entries []fsm.Entry) (time.Time, error) {
	if r.applied == len(entries) {
		return time.Unix(1<<40, 0), nil
	}
	batch, err := fsm.DecodeBatch(entries[r.applied].Data)
	if err != nil {
		return time.Time{}, err
	}
	if now := r.machine.Info().Time; now.After(time.Unix(0, batch.Time)) {
		return now, nil
	}
	return time.Unix(0, batch.Time), nil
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
	err = errors.Join(access.Each(b.add), view.ExportAll(ctx, "", "", b.add))
	return b.finish(), err
}
