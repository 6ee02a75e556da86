// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"slices"
)

// Get returns a small value, including pending changes, or nil if it does not exist. The caller
// must not modify it.
func (tx *Tx) Get(key []byte) ([]byte, error) {
	if value, ok := tx.values[string(key)]; ok {
		return value, nil
	}
	value, _, err := tx.Source.Get(key)
	return value, err
}

// Put writes a small value that [Tx.Get] can read. It retains value.
func (tx *Tx) Put(key, value []byte) {
	tx.note(key, value)
	tx.batch.Set(key, value)
}

// Drop removes a value written with [Tx.Put].
func (tx *Tx) Drop(key []byte) {
	tx.note(key, nil)
	tx.batch.Delete(key)
}

// DropRange removes the values in [lower, upper). Except for the value at lower, they must have
// been written with [Tx.PutListed].
func (tx *Tx) DropRange(lower, upper []byte) {
	tx.batch.DeleteRange(lower, upper)
	for _, key := range tx.listed {
		if key >= string(lower) && key < string(upper) {
			tx.note([]byte(key), nil)
		}
	}
	tx.note(lower, nil)
}

func (tx *Tx) note(key, value []byte) {
	if tx.values == nil {
		tx.values = make(map[string][]byte)
	}
	tx.values[string(key)] = value
}

// PutListed is like [Tx.Put], and also makes the value visible to [Tx.Scan].
func (tx *Tx) PutListed(key, value []byte) {
	tx.Put(key, value)
	if i, there := slices.BinarySearch(tx.listed, string(key)); !there {
		tx.listed = slices.Insert(tx.listed, i, string(key))
	}
}

// Scan calls yield with the values in [lower, upper), in key order and including pending changes,
// until yield returns false. The values must have been written with [Tx.PutListed]. yield must not
// write.
func (tx *Tx) Scan(lower, upper []byte, yield func(key, value []byte) (bool, error)) error {
	if tx.State.Importing {
		return ErrImporting()
	}
	it, err := tx.Source.Iter(lower, upper)
	if err != nil {
		return err
	}
	i, _ := slices.BinarySearch(tx.listed, string(lower))
	// written yields the pending values whose keys sort below a key.
	written := func(before string) (more bool, err error) {
		for more = true; more && err == nil && i < len(tx.listed) && tx.listed[i] < before; i++ {
			if value := tx.values[tx.listed[i]]; value != nil {
				more, err = yield([]byte(tx.listed[i]), value)
			}
		}
		return more, err
	}
	more := true
	for more && err == nil && it.Next() {
		key := string(it.Key())
		if more, err = written(key); !more || err != nil {
			break
		}
		if _, changed := tx.values[key]; !changed { // otherwise written yields it, unless it was removed
			more, err = yield(it.Key(), it.Value())
		}
	}
	if more && err == nil {
		_, err = written(string(upper))
	}
	return errors.Join(err, it.Close())
}
