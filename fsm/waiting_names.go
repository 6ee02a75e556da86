// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"bytes"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// visitName receives an agent and reports whether to continue. rec is zero for an agent that only a
// supervisor's record names, and isSupervised reports whether such a record exists.
type visitName func(id hawser.AgentID, rec *table.AgentRecord, isSupervised bool) (bool, error)

// eachName visits the selected agents after a name, in name order. It combines the agents with a
// version, the agents without a version, and the agents that have a supervisor's record.
func (v *View) eachName(s table.Selection, after string, visit visitName) error {
	more := true
	key := func(name string) []byte { return append([]byte{0}, name...) }
	return s.Each(after, key, func(lower, upper []byte) (err error) {
		if !more {
			return nil
		}
		var live, tombs, records nameCursor
		defer func() { err = errors.Join(err, live.close(), tombs.close(), records.close()) }()
		root, recordRoot := hawser.AgentID{Namespace: s.Namespace}, hawser.AgentID{Namespace: s.Namespace, Name: alert.Records}
		err = errors.Join(
			live.open(v.Snap, table.AgentKey(nil, table.PrefixAgent, root), lower, upper),
			tombs.open(v.Snap, table.AgentKey(nil, table.PrefixTomb, root), lower, upper),
			records.open(v.Snap, table.AgentKey(nil, table.PrefixAgent, recordRoot), lower, upper))
		for err == nil && more && (live.ok || tombs.ok || records.ok) {
			id := hawser.AgentID{Namespace: s.Namespace, Name: firstName(&live, &tombs, &records)}
			var rec table.AgentRecord
			for _, c := range []*nameCursor{&live, &tombs} {
				if c.isAt(id.Name) && table.Decode(c.it.Value(), &rec) != nil {
					return table.DamagedKey("agent", id, 0)
				}
			}
			more, err = visit(id, &rec, records.isAt(id.Name))
			live.skip(id.Name)
			tombs.skip(id.Name)
			records.skip(id.Name)
		}
		return err
	})
}

// nameCursor iterates over the names that follow a key prefix.
type nameCursor struct {
	it     *engine.Iterator
	prefix int
	ok     bool
}

// open positions the cursor at the first name. A bound is a zero byte followed by a name. An upper
// bound that starts with another byte includes all names.
func (c *nameCursor) open(snap *engine.Snapshot, prefix, lower, upper []byte) (err error) {
	end := table.KeyAfter(prefix)
	if upper[0] == 0 {
		end = append(bytes.Clone(prefix), upper[1:]...)
	}
	if c.it, err = snap.Iter(append(bytes.Clone(prefix), lower[1:]...), end); err == nil {
		c.prefix, c.ok = len(prefix), c.it.Next()
	}
	return err
}

func (c *nameCursor) name() []byte { return c.it.Key()[c.prefix:] }

func (c *nameCursor) isAt(name string) bool { return c.ok && string(c.name()) == name }

func (c *nameCursor) skip(name string) {
	if c.isAt(name) {
		c.ok = c.it.Next()
	}
}

func (c *nameCursor) close() error {
	if c.it == nil {
		return nil
	}
	return c.it.Close()
}

// firstName returns the lowest name at which a cursor is positioned.
func firstName(cursors ...*nameCursor) string {
	var first []byte
	for _, c := range cursors {
		if c.ok && (first == nil || bytes.Compare(c.name(), first) < 0) {
			first = c.name()
		}
	}
	return string(first)
}
