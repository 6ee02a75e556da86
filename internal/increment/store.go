// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// maxBatchBytes is the size at which a store commits its pending writes.
const maxBatchBytes = 4 << 20

// store holds the records of a [Replay]. Reads see a write only after the next commit.
type store struct {
	db    *engine.DB
	batch *engine.Batch // nil if no write is pending
}

// set sets a key, or deletes it if value is empty.
func (s *store) set(key, value []byte) error {
	if s.batch == nil {
		s.batch = s.db.NewBatch()
	}
	if len(value) == 0 {
		s.batch.Delete(key)
	} else {
		s.batch.Set(key, value)
	}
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

// get returns the item at key, and reports whether the key exists.
func get[T snapshot.Item](s *store, key Key) (item T, ok bool, err error) {
	value, ok, err := s.db.Get(key)
	if err == nil && ok {
		item, err = parseItem[T](value)
	}
	return item, ok, err
}

// each calls f with the item of each key in [lower, upper). f must not retain the item's bytes.
func each[T snapshot.Item](ctx context.Context, s *store, lower, upper Key, f func(T) error) error {
	return s.scan(ctx, lower, upper, func(_, value []byte) error {
		item, err := parseItem[T](value)
		if err != nil {
			return err
		}
		return f(item)
	})
}

// eachOfKind calls f with the item of each key whose first byte is kind. f must not retain the
// item's bytes.
func eachOfKind[T snapshot.Item](ctx context.Context, s *store, kind byte, f func(T) error) error {
	return each(ctx, s, Key{kind}, Key{kind + 1}, f)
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
