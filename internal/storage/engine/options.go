// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/proc/fdlimit"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// formatVersion is the on-disk format. Raising it is one way: a binary that
// knows a lower one only cannot open the directory any more.
const formatVersion = pebble.FormatValueSeparation

const (
	defaultCacheBytes    = 64 << 20
	defaultMemTableBytes = 32 << 20
	// A stalled write stalls every replica's apply loop, so writes stop late:
	// six memtables and 40 levels of unsorted tables are far more than a
	// working compactor lets gather.
	stopWritesMemTables = 6
	stopWritesL0        = 40
	// compactL0 is twice how many levels of unsorted tables, each the size of a memtable, may gather
	// before they are sorted in. With half of that, a short save cost a quarter more.
	compactL0       = 8
	bloomBitsPerKey = 10
)

// FS is the part of a node's [disk.FS] that a store uses; nil is the operating system's.
type FS = vfs.FS

// Options configures [Open]. The zero value is ready to use.
type Options struct {
	// Logger gets what an operator cares about; nil discards it.
	Logger *slog.Logger
	// CacheBytes is the block cache; 0 for 64 MiB.
	CacheBytes int64
	// MemTableBytes is the size of one memtable; 0 for 32 MiB. More means
	// fewer and larger files, and longer log replay after a crash.
	MemTableBytes int64
	// FS is the file system; nil for the operating system's.
	FS FS
	// Keys encrypt the store; nil leaves it plain.
	Keys *encryption.Keys
	// OnFatal is told the error after which the engine does nothing any more;
	// nil tells nobody but the callers.
	OnFatal halt.Func
	// ErrorIfMissing refuses to make a new store, ErrorIfExists to open an old one.
	ErrorIfMissing, ErrorIfExists bool
	// ReadOnly opens a store that nobody else has open, without changing it.
	ReadOnly bool
}

func (o Options) filled() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = defaultCacheBytes
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = defaultMemTableBytes
	}
	return o
}

// cacheSize returns what Pebble's cache needs so that CacheBytes are left for blocks. It
// counts the memtables in: the one that is written and the one that is flushed or kept for
// the next turn.
func (o Options) cacheSize() int64 {
	if o.ReadOnly {
		return o.CacheBytes
	}
	return o.CacheBytes + 2*o.MemTableBytes
}

func pebbleOptions(d *DB, cache *pebble.Cache) *pebble.Options {
	o := d.opts
	p := &pebble.Options{
		Cache:                       cache,
		DisableWAL:                  true,
		ErrorIfExists:               o.ErrorIfExists,
		ErrorIfNotExists:            o.ErrorIfMissing,
		FormatMajorVersion:          formatVersion,
		FS:                          o.FS,
		L0CompactionThreshold:       compactL0,
		L0StopWritesThreshold:       stopWritesL0,
		Logger:                      (*logger)(d),
		MaxOpenFiles:                fdlimit.Tables(fdlimit.Limit()),
		MemTableSize:                uint64(o.MemTableBytes),
		MemTableStopWritesThreshold: stopWritesMemTables,
		ReadOnly:                    o.ReadOnly,
		EventListener: &pebble.EventListener{
			BackgroundError:    d.backgroundError,
			BlobFileRewriteEnd: d.blobRewritten,
			FlushBegin:         func(pebble.FlushInfo) { d.sinceFlush.Store(0) },
			CompactionBegin:    d.compactionBegin,
			DataCorruption:     d.dataCorruption,
			DiskSlow:           d.diskSlow,
			WriteStallBegin:    d.writeStall,
		},
	}
	for i := range p.Levels {
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(bloomBitsPerKey)
	}
	p.Experimental.ValueSeparationPolicy = d.separation
	if o.FS == nil || o.FS == FS(disk.OS) {
		p.WithFSDefaults() // watches for writes that do not return
	}
	files := p.FS
	p.EventListener.BlobFileRewriteBegin = func(info pebble.BlobFileRewriteInfo) { d.blobRewriting(files, info) }
	p.FS = &guardedFS{FS: p.FS, d: d}
	if o.Keys != nil {
		p.FS = &sealedFS{FS: p.FS, keys: o.Keys}
	}
	p.FS = &checkedFS{FS: p.FS, d: d}
	return p
}
