// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser/internal/storage/engine"
)

// maxBatchBytes is the size at which a store commits its pending writes.
const maxBatchBytes = 4 << 20

// store holds the newest record of each key that the increments of a [Replay] have changed. An empty
// value hides the key's items in the full archive. Reads see a write only after the next commit.
type store struct {
	db    *engine.DB
	batch *engine.Batch // nil if no write is pending
}

// set records the value of a key.
func (s *store) set(key, value []byte) error {
	s.pending().Set(key, value)
	return s.commitIfFull()
}

// forget removes the record of a key.
func (s *store) forget(key []byte) error {
	s.pending().Delete(key)
	return s.commitIfFull()
}

func (s *store) pending() *engine.Batch {
	if s.batch == nil {
		s.batch = s.db.NewBatch()
	}
	return s.batch
}

func (s *store) commitIfFull() error {
	if s.batch.Len() < maxBatchBytes {
		return nil
	}
	return s.commit()
}

func (s *store) commit() error {
	batch := s.batch
	if s.batch = nil; batch == nil {
		return nil
	}
	return batch.Commit()
}

// scan calls f with each key in [lower, upper) and its value, which f must not retain.
func (s *store) scan(ctx context.Context, lower, upper Key, f func(key, value []byte) error) error {
	it, err := s.db.Iter(lower, upper)
	if err != nil {
		return err
	}
	for err == nil && it.Next() {
		if err = ctx.Err(); err == nil {
			err = f(it.Key(), it.Value())
		}
	}
	return errors.Join(err, it.Close())
}
