// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/hawserdb/hawser/internal/storage/engine"
)

// digestBatch wraps the engine batch of one Apply call, and sums the hashes of each entry's writes for
// the replica digest.
type digestBatch struct {
	// Batch is nil for a view or a dry run, which write nothing.
	*engine.Batch
	// sum is the sum of the hashes of all writes since the method chain last computed the replica
	// digest. It does not depend on the order of the writes, which varies with batching.
	sum  uint64
	hash xxhash.Digest
	// changes receives the keys of the writes. It may be nil.
	changes *ChangeLog
}

// Kinds of writes, as hashed into the digest.
const (
	writeSet = iota + 1
	writeDelete
	writeDeleteRange
)

// Set calls [engine.Batch.Set], and includes the write in the replica digest.
func (w *digestBatch) Set(key []byte, value ...[]byte) {
	if w.Batch == nil {
		return
	}
	w.addToSum(writeSet, key, value...)
	w.changes.add(key)
	w.Batch.Set(key, value...)
}

// Delete calls [engine.Batch.Delete], and includes the write in the replica digest.
func (w *digestBatch) Delete(key []byte) {
	if w.Batch == nil {
		return
	}
	w.addToSum(writeDelete, key)
	w.changes.add(key)
	w.Batch.Delete(key)
}

// DeleteRange calls [engine.Batch.DeleteRange] and adds the write to the sum. The change log omits
// ranges, so the range must contain only data that no archived record refers to.
func (w *digestBatch) DeleteRange(from, to []byte) {
	if w.Batch == nil {
		return
	}
	w.addToSum(writeDeleteRange, from, to)
	w.Batch.DeleteRange(from, to)
}

// addToSum adds the hash of a write to the running sum for the replica digest. Rows that are
// derived instead of stored, and each revision's events, are hashed as if they had their own keys,
// so that the digest does not depend on the storage layout.
func (w *digestBatch) addToSum(kind byte, key []byte, value ...[]byte) {
	w.hash.Reset()
	var head [9]byte
	head[0] = kind
	binary.BigEndian.PutUint64(head[1:], uint64(len(key)))
	_, _ = w.hash.Write(head[:]) // these writes are documented never to fail
	_, _ = w.hash.Write(key)
	for _, part := range value {
		_, _ = w.hash.Write(part)
	}
	w.sum += w.hash.Sum64()
}

// chain returns the replica digest after an entry, and resets the sum. It hashes the previous
// digest, the entry, its writes and the resulting state.
func (w *digestBatch) chain(before, index, term uint64, entry, state []byte) uint64 {
	w.hash.Reset()
	var head [40]byte
	for i, v := range [...]uint64{before, index, term, w.sum, uint64(len(state))} {
		binary.BigEndian.PutUint64(head[8*i:], v)
	}
	_, _ = w.hash.Write(head[:])
	_, _ = w.hash.Write(state)
	_, _ = w.hash.Write(entry)
	w.sum = 0
	return w.hash.Sum64()
}
