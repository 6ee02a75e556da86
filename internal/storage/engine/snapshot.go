// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// Snapshot is a point-in-time view of the store. It is cheap to create, and keeps its data on disk
// until it is closed.
type Snapshot struct {
	d *DB
	s *sharedSnapshot
}

// sharedSnapshot is a reference-counted Pebble snapshot. All readers between two commits share one,
// because Pebble checks for compactions whenever a snapshot is closed.
type sharedSnapshot struct {
	snapshot opaque
	refs     int // guarded by snapshotCache.mu
	once     sync.Once
	value    any // the cached result of Snapshot.Once, together with err
	err      error
}

// snapshotCache holds the newest shared snapshot until the next commit.
type snapshotCache struct {
	mu     sync.Mutex
	newest *sharedSnapshot // nil if no snapshot was taken since the last commit
}

// Snapshot returns a snapshot of the current state.
func (d *DB) Snapshot() (*Snapshot, error) {
	if err := d.check(); err != nil {
		return nil, err
	}
	d.snapshots.mu.Lock()
	defer d.snapshots.mu.Unlock()
	if d.snapshots.newest == nil {
		d.snapshots.newest = &sharedSnapshot{snapshot: pebbleDB(d).NewSnapshot()}
	}
	d.snapshots.newest.refs++
	return &Snapshot{d: d, s: d.snapshots.newest}, nil
}

// invalidate retires the newest snapshot after a write or when the store closes.
func (m *snapshotCache) invalidate() error {
	m.mu.Lock()
	past := m.newest
	m.newest = nil
	unused := past != nil && past.refs == 0
	m.mu.Unlock()
	if unused {
		return pebbleSnapshot(past).Close()
	}
	return nil
}

// release drops one reference to a snapshot, and closes the snapshot if it is retired and unused.
func (m *snapshotCache) release(s *sharedSnapshot) error {
	m.mu.Lock()
	s.refs--
	unused := s.refs == 0 && s != m.newest
	m.mu.Unlock()
	if unused {
		return pebbleSnapshot(s).Close()
	}
	return nil
}

// Get returns a copy of the value of key and reports whether the key exists.
func (s *Snapshot) Get(key []byte) (value []byte, ok bool, err error) {
	if err := s.d.check(); err != nil {
		return nil, false, err
	}
	return get(s.d, pebbleSnapshot(s.s), key)
}

// Iter iterates over the keys in [lower, upper).
func (s *Snapshot) Iter(lower, upper []byte) (*Iterator, error) {
	return iter(s.d, pebbleSnapshot(s.s), lower, upper)
}

// Once calls produce on first use and returns the cached result afterwards. All snapshots taken
// between two commits share the result, so callers must not modify it and must all pass an
// equivalent function.
func (s *Snapshot) Once(produce func() (any, error)) (any, error) {
	s.s.once.Do(func() { s.s.value, s.s.err = produce() })
	return s.s.value, s.s.err
}

// Close releases the snapshot. On a failed engine it only returns the failure.
func (s *Snapshot) Close() error {
	if err := s.d.check(); err != nil {
		return err
	}
	return s.d.snapshots.release(s.s)
}

// Iterator iterates over keys in ascending order:
//
//	for it.Next() {
//		... it.Key(), it.Value() ...
//	}
//	err := it.Close()
type Iterator struct {
	d       *DB
	it      opaque
	started bool
	moves   uint32
	err     error
}

func iter(d *DB, r pebble.Reader, lower, upper []byte) (*Iterator, error) {
	if err := d.check(); err != nil {
		return nil, err
	}
	i := &Iterator{d: d}
	err := guard(func() (err error) {
		i.it, err = r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		return err
	})
	if err != nil {
		return nil, d.read("iterate", err)
	}
	return i, nil
}

// Next advances to the next key, or to the first key on the first call. It returns false at the end
// or after an error, which Close returns.
//
//go:noinline
func (i *Iterator) Next() (more bool) {
	return i.move(func() bool {
		if i.started {
			return pebbleIterator(i).Next()
		}
		return pebbleIterator(i).First()
	})
}

// Seek moves to the first key at or after key, and reports whether there is one. It is cheap if key
// is shortly after the current position.
//
//go:noinline
func (i *Iterator) Seek(key []byte) (more bool) {
	return i.move(func() bool { return pebbleIterator(i).SeekGE(key) })
}

// Last moves to the last key, and reports whether there is one.
//
//go:noinline
func (i *Iterator) Last() (more bool) {
	return i.move(func() bool { return pebbleIterator(i).Last() })
}

// Prev moves to the previous key, or to the last key on the first call. It returns false at the
// start or after an error, which Close returns.
//
//go:noinline
func (i *Iterator) Prev() (more bool) {
	if !i.started {
		return i.Last()
	}
	return i.move(func() bool { return pebbleIterator(i).Prev() })
}

func (i *Iterator) move(move func() bool) (more bool) {
	if i.err != nil {
		return false
	}
	i.moves++
	i.err = guard(func() error {
		more, i.started = move(), true
		return nil
	})
	return more && i.err == nil
}

// Key returns the key, valid until the next call of Next or Seek.
//
//go:noinline
func (i *Iterator) Key() []byte { return pebbleIterator(i).Key() }

// Value returns the value, valid until the next call of Next or Seek; nil after an
// error, which Close returns.
func (i *Iterator) Value() (value []byte) {
	err := guard(func() (err error) {
		value, err = pebbleIterator(i).ValueAndErr()
		return err
	})
	if err != nil {
		i.err, value = err, nil
	}
	return value
}

// Close releases the iterator and returns the first error that occurred.
func (i *Iterator) Close() error {
	i.d.reads.Add(uint64(i.moves))
	err := guard(func() error { return errors.Join(pebbleIterator(i).Error(), pebbleIterator(i).Close()) })
	if i.err != nil {
		err = i.err
	}
	return i.d.read("iterate", err)
}
