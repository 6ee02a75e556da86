// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import "github.com/hawserdb/hawser/fsm/table"

// SetKey stores the key that signs the URLs of streams, unless the cluster already has one.
type SetKey struct{ Key [32]byte }

// Fields implements [table.Record].
func (c *SetKey) Fields(f *table.Fields) { f.Raw(c.Key[:]) }

func signingKey() []byte { return []byte{table.PrefixStream, 'k'} }

// Apply stores the key that signs the URLs of streams, unless the cluster already has one.
func (c *SetKey) Apply(tx *table.Tx) (table.Result, error) {
	key, err := Key(tx)
	if err == nil && key == nil {
		tx.Put(signingKey(), append([]byte{table.StoredFormat}, c.Key[:]...))
	}
	return tx.Result(), err
}

// Key returns the key that signs the URLs of streams, or nil if the cluster has none yet.
func Key(tx *table.Tx) ([]byte, error) {
	value, err := tx.Get(signingKey())
	if err != nil || value == nil {
		return nil, err
	}
	if len(value) != 1+len(SetKey{}.Key) || value[0] != table.StoredFormat {
		return nil, table.Damaged("signing key of streams", table.ErrMalformed)
	}
	return append([]byte(nil), value[1:]...), nil
}
