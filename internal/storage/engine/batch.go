// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/cockroachdb/pebble/v2"

// Batch is a set of writes that take effect together, in the order in which
// they were added. Keys and values are copied.
type Batch struct {
	d *DB
	b opaque
	// err is the first write error. Commit returns it.
	err     error
	deletes uint64
}

// NewBatch returns an empty batch. It must be committed or closed.
//
//go:noinline
func (d *DB) NewBatch() *Batch { return &Batch{d: d, b: pebbleDB(d).NewBatch()} }

// Set sets key to the concatenation of the value slices.
func (b *Batch) Set(key []byte, value ...[]byte) {
	n := 0
	for _, part := range value {
		n += len(part)
	}
	op := pebbleBatch(b).SetDeferred(len(key), n)
	copy(op.Key, key)
	at := 0
	for _, part := range value {
		at += copy(op.Value[at:], part)
	}
	b.recordError(op.Finish())
}

// Delete removes key if it exists.
func (b *Batch) Delete(key []byte) {
	b.deletes++
	b.recordError(pebbleBatch(b).Delete(key, nil))
}

// DeleteRange removes the keys in [from, to).
func (b *Batch) DeleteRange(from, to []byte) {
	b.deletes++
	b.recordError(pebbleBatch(b).DeleteRange(from, to, nil))
	if b.d.separates.Load() {
		b.recordError(guard(func() error { return b.addSizedDeletes(from, to) }))
	}
}

// Len returns the size of the batch in bytes.
//
//go:noinline
func (b *Batch) Len() int { return pebbleBatch(b).Len() }

// Empty reports whether the batch has no writes.
//
//go:noinline
func (b *Batch) Empty() bool { return pebbleBatch(b).Empty() }

// Commit applies the writes atomically. They become durable at the next flush. Errors are of type
// *halt.Error and leave it unknown whether the writes are visible. The batch must not be used after
// Commit.
func (b *Batch) Commit() error {
	b.d.sinceFlush.Add(int64(b.Len()))
	err := b.d.do("commit", func() error {
		if b.err != nil {
			return b.err
		}
		if err := pebbleBatch(b).Commit(pebble.NoSync); err != nil {
			return err
		}
		return b.d.snapshots.invalidate()
	})
	if err != nil {
		return err // do not close the batch, because a blocked commit may still be using it
	}
	b.d.deletes.Add(b.deletes)
	return b.d.read("commit", pebbleBatch(b).Close())
}

// Close drops an uncommitted batch.
//
//go:noinline
func (b *Batch) Close() error { return pebbleBatch(b).Close() }

func (b *Batch) recordError(err error) {
	if err != nil && b.err == nil {
		b.err = err
	}
}
