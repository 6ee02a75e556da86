// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// DB is an open store.
type DB struct {
	dir   string
	opts  Options
	disk  *disk.Progress
	db    opaque
	cache interface{ Unref() }

	snapshots snapshotCache
	closing   atomic.Bool
	opening   openState
	// deletes counts the deletes that were committed.
	deletes atomic.Uint64
	// reads is the counter behind Metrics.Reads.
	reads atomic.Uint64
	// sinceFlush counts the bytes that were committed since the last flush began.
	sinceFlush atomic.Int64
	// separates is set once [DB.SeparateLongValues] has enabled storing large values in blob files.
	separates atomic.Bool
	// isOpen is set once db may be used.
	isOpen atomic.Bool
	// waiting counts the callers that are waiting for a flush or compaction.
	waiting atomic.Int64
	// rewriting is the name of the blob file that is being rewritten, or nil.
	rewriting atomic.Pointer[string]
	// slow is the time of the last slow-disk event, or nil.
	slow atomic.Pointer[time.Time]
	// failOnce sets failure and then closes failed.
	failOnce sync.Once
	failed   chan struct{}
	failure  error
	// onFatal is called on failure. It may be nil.
	onFatal atomic.Pointer[halt.Func]
}

// Open opens or creates the store in dir. Errors are of type *halt.Error. Damaged files cause an
// error, never a panic on the caller's goroutine.
func Open(dir string, opts Options) (*DB, error) { return open(dir, opts, &disk.Progress{}) }

func open(dir string, opts Options, progress *disk.Progress) (*DB, error) {
	d := &DB{dir: dir, opts: opts.withDefaults(), disk: progress, failed: make(chan struct{})}
	d.setOnFatal(opts.OnFatal)
	cache := pebble.NewCache(d.opts.cacheSize())
	d.cache = cache
	done := make(chan error, 1)
	go func() { done <- guard(func() error { return openPebble(d, pebbleOptions(d, cache)) }) }()
	select {
	case err := <-done:
		if err != nil {
			d.cache.Unref()
			return nil, d.classifyOpen(err)
		}
	case <-d.failed: // do not wait for the goroutine that opens the store, because after a failure it may be blocked forever
		return nil, d.failure
	}
	return d, nil
}

// Dir returns the directory.
func (d *DB) Dir() string { return d.dir }

// Get returns a copy of the current value of key and reports whether the key exists.
func (d *DB) Get(key []byte) (value []byte, ok bool, err error) {
	if err := d.check(); err != nil {
		return nil, false, err
	}
	return get(d, pebbleDB(d), key)
}

func get(d *DB, r pebble.Reader, key []byte) (out []byte, ok bool, err error) {
	d.reads.Add(1)
	err = guard(func() error {
		value, closer, err := r.Get(key)
		if err != nil {
			return err
		}
		out = append(make([]byte, 0, len(value)), value...)
		return closer.Close()
	})
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, d.read("read", err)
	}
	return out, true, nil
}

// Iter returns an iterator over the current keys in [lower, upper).
//
//go:noinline
func (d *DB) Iter(lower, upper []byte) (*Iterator, error) { return iter(d, pebbleDB(d), lower, upper) }

// Durable returns copies of the values that keys would have after a power failure now, all from one
// consistent state. The value of a missing key is nil.
func (d *DB) Durable(keys ...[]byte) ([][]byte, error) {
	if err := d.check(); err != nil {
		return nil, err
	}
	values := make([][]byte, len(keys))
	err := guard(func() error {
		it, err := pebbleDB(d).NewIter(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
		if err != nil {
			return err
		}
		for i, key := range keys {
			if !it.SeekGE(key) || string(it.Key()) != string(key) {
				continue
			}
			v, err := it.ValueAndErr()
			if err != nil {
				return errors.Join(err, it.Close())
			}
			values[i] = append([]byte{}, v...)
		}
		return errors.Join(it.Error(), it.Close())
	})
	if err != nil {
		return nil, d.read("read durable", err)
	}
	return values, nil
}

// Flush blocks until all earlier commits are durable.
//
//go:noinline
func (d *DB) Flush() error {
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	return d.do("flush", pebbleDB(d).Flush)
}

// Checkpoint creates a durable copy of the store in dir, which must not exist, using hard links
// where possible. The copy contains every commit up to some point and none after it, and includes
// all commits made before the call.
//
//go:noinline
func (d *DB) Checkpoint(dir string) error {
	d.waiting.Add(1)
	defer d.waiting.Add(-1)
	return d.do("checkpoint", func() error {
		if err := pebbleDB(d).Flush(); err != nil {
			return err
		}
		return pebbleDB(d).Checkpoint(dir)
	})
}

// Metrics holds statistics of the store.
type Metrics struct {
	// DiskBytes is the disk space in use.
	DiskBytes uint64
	// MemTableBytes is the size of the unflushed memtables.
	MemTableBytes uint64
	// FlushedBytes and CompactedBytes count the bytes written since Open.
	FlushedBytes, CompactedBytes uint64
	// Compactions and Flushes count the compactions and flushes since Open.
	Compactions, Flushes int64
	// GarbageBytes estimates how much of DiskBytes a full compaction would reclaim from flushed
	// deletes.
	GarbageBytes uint64
	// Deletes counts key and range deletions since Open.
	Deletes uint64
	// Reads counts lookups of keys, and the moves of closed iterators, since Open.
	Reads uint64
	// Files is the number of live tables and blob files.
	Files int64
	// L0Tables is the number of tables in level 0.
	L0Tables int64
	// CacheHits and CacheMisses count the hits and misses of the block cache.
	CacheHits, CacheMisses int64
}

// Metrics returns statistics of the store.
func (d *DB) Metrics() Metrics {
	if d.check() != nil {
		return Metrics{}
	}
	m := pebbleDB(d).Metrics()
	out := Metrics{
		DiskBytes:     m.DiskSpaceUsage() - m.BlobFiles.Local.LiveSize + m.BlobFiles.LiveSize, // Pebble's Local.LiveSize omits blob files that existed at Open
		MemTableBytes: m.MemTable.Size,
		Compactions:   m.Compact.Count,
		Flushes:       m.Flush.Count,
		GarbageBytes:  m.Table.Garbage.PointDeletionsBytesEstimate + m.Table.Garbage.RangeDeletionsBytesEstimate,
		Deletes:       d.deletes.Load(),
		Reads:         d.reads.Load(),
		Files:         int64(m.BlobFiles.LiveCount),
		L0Tables:      m.Levels[0].TablesCount,
		CacheHits:     m.BlockCache.Hits,
		CacheMisses:   m.BlockCache.Misses,
	}
	for i := range m.Levels {
		out.Files += m.Levels[i].TablesCount
		out.FlushedBytes += m.Levels[i].TableBytesFlushed + m.Levels[i].BlobBytesFlushed
		out.CompactedBytes += m.Levels[i].TableBytesCompacted + m.Levels[i].BlobBytesCompacted - m.Levels[i].BlobBytesFlushed // subtract flushed blob bytes, which Pebble also counts as compacted
	}
	return out
}

// Close flushes and closes the store. All later calls fail. Snapshots and iterators must be closed
// first.
func (d *DB) Close() error {
	if err := d.Flush(); err != nil {
		return err
	}
	return d.Discard()
}

// Discard closes the store without flushing. Unflushed writes are lost.
func (d *DB) Discard() error {
	err := d.do("close engine", func() error {
		d.closing.Store(true) // a failed store never reaches this line, which matters because the flag would make its background work retry forever
		return errors.Join(d.snapshots.invalidate(), pebbleDB(d).Close())
	})
	if err == nil {
		d.cache.Unref()
		d.setFailure(errClosedHalt(d.dir))
	}
	return err
}

// opaque hides a Pebble value in a field of one of this package's types.
//
// The compiler compiles all generic code that a package can reach through the types it imports,
// including unexported fields and method signatures. Pebble has 800 such functions, which would add
// two seconds to the build of every package and test above the engine. This package's types and
// methods therefore do not name Pebble's large types, and short exported methods that use one are
// marked go:noinline. TestDependencies_PebbleIsCompiledOnce enforces this.
type opaque any

func pebbleDB(d *DB) *pebble.DB { return d.db.(*pebble.DB) }

func pebbleBatch(b *Batch) *pebble.Batch { return b.b.(*pebble.Batch) }

func pebbleSnapshot(m *sharedSnapshot) *pebble.Snapshot { return m.snapshot.(*pebble.Snapshot) }

func pebbleIterator(i *Iterator) *pebble.Iterator { return i.it.(*pebble.Iterator) }
