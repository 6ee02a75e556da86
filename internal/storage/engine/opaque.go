// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/cockroachdb/pebble/v2"

// opaque holds a value of Pebble in a field of one of our types.
//
// The compiler compiles all generic code that a package can reach through the types it imports,
// unexported fields and method signatures included. Pebble has 800 such functions, which would
// cost every package and test above the engine two seconds. So our types and their methods do
// not name Pebble's large types, and a short exported method that uses one is marked go:noinline.
// TestDependencies_PebbleIsCompiledOnce holds this.
type opaque any

func pebbleDB(d *DB) *pebble.DB { return d.db.(*pebble.DB) }

func pebbleBatch(b *Batch) *pebble.Batch { return b.b.(*pebble.Batch) }

func pebbleSnapshot(m *moment) *pebble.Snapshot { return m.snapshot.(*pebble.Snapshot) }

func pebbleIterator(i *Iterator) *pebble.Iterator { return i.it.(*pebble.Iterator) }
