// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/cockroachdb/pebble/v2"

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
