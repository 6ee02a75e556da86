// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser/snapshot"
)

// merge calls f for each key in [lower, upper) that exists in the current state, in ascending order.
// The function base must pass the keys of the full archive to its argument in ascending order, each with
// a description of its items. f receives that description, or nil if the full archive lacks the key. It
// also receives the key's value, or nil if no increment has changed it. f must not retain its arguments.
func merge[B any](ctx context.Context, s *store, lower, upper Key, base func(func(Key, *B) error) error, f func(old *B, value []byte) error) (err error) {
	it, err := s.db.Iter(lower, upper)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	more := it.Next()
	takeChanged := func(old *B) error {
		err := ctx.Err()
		if value := it.Value(); err == nil && len(value) > 0 {
			err = f(old, value)
		}
		more = it.Next()
		return err
	}
	takeAdded := func(below Key) (err error) {
		for err == nil && more && bytes.Compare(it.Key(), below) < 0 {
			err = takeChanged(nil)
		}
		return err
	}
	var previous Key
	if err := base(func(key Key, old *B) error {
		if bytes.Compare(key, previous) <= 0 {
			return corrupt("the items of the full archive are out of order at %q", key[1:])
		}
		if previous = key; !key.isIn(lower, upper) {
			return nil
		}
		if err := cmp.Or(ctx.Err(), takeAdded(key)); err != nil {
			return err
		}
		if more && bytes.Equal(it.Key(), key) {
			return takeChanged(old)
		}
		return f(old, nil)
	}); err != nil {
		return err
	}
	return takeAdded(upper)
}

// mergedItem is an item of the current state. The field old is nil unless the item is an unchanged item of
// the full archive.
type mergedItem[T snapshot.Item] struct {
	item T
	old  *snapshot.Located
}

// itemOf returns the item for the arguments that [merge] passes to its function.
func itemOf[T snapshot.Item](old *snapshot.Located, value []byte) (m mergedItem[T], err error) {
	if value != nil {
		m.item, err = parseItem[T](value)
		return m, err
	}
	item, ok := old.Item.(T)
	if !ok {
		return m, errUnexpected(old.Item)
	}
	return mergedItem[T]{item, old}, nil
}

func (m mergedItem[T]) writeTo(w *snapshot.PatchWriter) error {
	if m.old != nil {
		return w.Copy(*m.old)
	}
	return w.Append(m.item)
}

// eachMerged calls f with the item of each key in [lower, upper), in ascending order. The range old of the
// full archive must contain only items of type T, in ascending order of keyOf.
func eachMerged[T snapshot.Item](ctx context.Context, x *exporter, old snapshot.Range, keyOf func(T) Key, lower, upper Key, f func(mergedItem[T]) error) error {
	return merge(ctx, &x.store, lower, upper, func(yield func(Key, *snapshot.Located) error) error {
		return x.base.each(ctx, old, func(found *snapshot.Located) error {
			m, err := itemOf[T](found, nil)
			if err != nil {
				return err
			}
			return yield(keyOf(m.item), found)
		})
	}, func(old *snapshot.Located, value []byte) error {
		m, err := itemOf[T](old, value)
		if err != nil {
			return err
		}
		return f(m)
	})
}

// copyMerged writes the items of all keys of one kind. Unlike [copyKind], it keeps no keys in memory, so
// the range old must be as for [eachMerged].
func copyMerged[T snapshot.Item](ctx context.Context, x *exporter, old snapshot.Range, kind byte, keyOf func(T) Key) error {
	return eachMerged(ctx, x, old, keyOf, Key{kind}, Key{kind + 1}, func(m mergedItem[T]) error { return m.writeTo(x.w) })
}

// rank is the place of a record in an archive. Ranks sort by namespace, and then by number.
type rank struct {
	namespace string
	number    uint64
}

// copySorted writes the records with keys in [lower, upper) to the archive. It sorts them by the result
// of rankOf for each record's first item, and then by key. It omits a record if rankOf returns false.
// The range old of the full archive may contain other items too, and may have any order. copySorted
// keeps the keys in memory.
func copySorted[T snapshot.Item](ctx context.Context, x *exporter, old snapshot.Range, lower, upper Key, rankOf func(T) (rank, bool)) error {
	type ranked struct {
		rank
		key Key
		old snapshot.Range // empty for the record of an increment
	}
	var records []ranked
	changed := map[string]bool{}
	if err := x.store.scan(ctx, lower, upper, func(key, value []byte) error {
		changed[string(key)] = true
		items, err := parseItems[T](value)
		if len(items) > 0 {
			if n, ok := rankOf(items[0]); ok {
				records = append(records, ranked{rank: n, key: bytes.Clone(key)})
			}
		}
		return err
	}); err != nil {
		return err
	}
	if err := x.base.each(ctx, old, func(found *snapshot.Located) error {
		item, ok := found.Item.(T)
		if !ok {
			return nil
		}
		if e, ok := found.Item.(*snapshot.Effect); ok && e.Continues {
			if n := len(records); n > 0 && records[n-1].old.To == found.From {
				records[n-1].old.To = found.To
			}
			return nil
		}
		key := sortedKey(item)
		if n, ok := rankOf(item); ok && key.isIn(lower, upper) && !changed[string(key)] {
			records = append(records, ranked{n, key, found.Range})
		}
		return nil
	}); err != nil {
		return err
	}
	slices.SortStableFunc(records, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.number, b.number), bytes.Compare(a.key, b.key))
	})
	for _, r := range records {
		var err error
		if r.old == (snapshot.Range{}) {
			err = x.copyRecord(r.key)
		} else {
			err = x.copyOld(ctx, r.old)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyKind writes the records of all keys of one kind, in ascending order of the keys.
func copyKind[T snapshot.Item](ctx context.Context, x *exporter, old snapshot.Range, kind byte) error {
	return copySorted(ctx, x, old, Key{kind}, Key{kind + 1}, func(T) (rank, bool) { return rank{}, true })
}

// copyOld writes the items in a range of the full archive.
func (x *exporter) copyOld(ctx context.Context, r snapshot.Range) error {
	return x.base.each(ctx, r, func(found *snapshot.Located) error { return x.w.Copy(*found) })
}

// copyRecord writes the items that an increment has stored under key.
func (x *exporter) copyRecord(key Key) error {
	value, _, err := x.store.db.Get(key)
	if err != nil {
		return err
	}
	items, err := parseItems[snapshot.Item](value)
	for i := 0; err == nil && i < len(items); i++ {
		err = x.w.Append(items[i])
	}
	return err
}

// sortedKey returns the key of an item of a type that [copySorted] is used for.
func sortedKey(item snapshot.Item) Key {
	switch item := item.(type) {
	case *snapshot.Policy:
		return PolicyKey(item.Namespace, item.Prefix)
	case *snapshot.Session:
		return SessionKey(item.Namespace, item.ID)
	case *snapshot.Effect:
		return EffectKey(item.Journal, item.ID)
	case *snapshot.Transaction:
		return TransactionKey(item.ID, item.Past)
	case *snapshot.Cut:
		return CutKey(item.Name)
	}
	return nil
}
