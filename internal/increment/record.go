// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/snapshot"
)

// Put adds a record to an increment, and does not retain its arguments. A record without items
// deletes its key. users lists the agents that need the record. If users is empty, no purge removes
// the record.
type Put func(key Key, users []hawser.AgentID, items ...snapshot.Item) error

// Record sets or deletes one key.
type Record struct {
	Key   []byte
	Users []hawser.AgentID
	// Value contains the encoded items, each after its length.
	Value []byte
}

func (r *Record) fields(f *codec.Fields) {
	f.Bytes(&r.Key)
	for i := range codec.Items(f, 2, &r.Users) {
		f.Agent(&r.Users[i])
	}
	f.Bytes(&r.Value)
	f.Check(len(r.Key) > 0 && r.Key[0] >= kindAccess && r.Key[0] <= kindStepCommit)
}

// appendItems encodes items as the value of an increment's record, and appends that value to dst.
func appendItems(dst []byte, items ...snapshot.Item) []byte {
	f := codec.Encoder(dst)
	for _, item := range items {
		encoded := snapshot.AppendItem(nil, item)
		f.Bytes(&encoded)
	}
	return f.Buffer()
}

// parseItems returns the items in the value of a record. All of them must have the type T. The items
// alias value.
func parseItems[T snapshot.Item](value []byte) (items []T, err error) {
	for f := codec.Decoder(value); f.More(false); {
		var encoded []byte
		if f.Bytes(&encoded); f.Bad() {
			return nil, corrupt("an item extends past the end of its record")
		}
		parsed, err := snapshot.ParseItem(encoded)
		if err != nil {
			return nil, err
		}
		item, ok := parsed.(T)
		if !ok {
			return nil, corrupt("a record contains an unexpected %T", parsed)
		}
		items = append(items, item)
	}
	return items, nil
}

// parseItem is like parseItems for a record that must have exactly one item.
func parseItem[T snapshot.Item](value []byte) (item T, err error) {
	items, err := parseItems[T](value)
	if err != nil {
		return item, err
	}
	if len(items) != 1 {
		return item, corrupt("found %d items of the type %T, expected one", len(items), item)
	}
	return items[0], nil
}

func corrupt(format string, args ...any) error {
	return hawser.Errorf(hawser.CodeCorrupt, "increment", "", format, args...)
}
