// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package step

import (
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level11] and must not change.
const (
	// MaxEntries limits the entries of an agent, its marks, and the copies of a cut.
	MaxEntries = 100_000
	// MaxScopes limits the scopes that one save forgets.
	MaxScopes = 1_000
)

// Entries provides access to the transactions of steps, including the pending changes of a batch.
type Entries struct{ *table.Tx }

// entry is a stored transaction with its identity.
type entry struct {
	key table.StepKey
	txn table.TxnRecord
}

// list is the key prefix that the entries of one step, the copies of one cut, or an agent's marks share.
type list struct {
	agent  hawser.AgentID
	prefix []byte
}

// The kinds of lists.
const kindStep, kindCut, kindMark = 'a', 'c', 'm'

func newList(agent hawser.AgentID, kind byte, number uint64) list {
	prefix := append(table.AgentKey(nil, table.PrefixStep, agent), 0, kind)
	return list{agent, binary.BigEndian.AppendUint64(prefix, number)}
}

func stepList(agent hawser.AgentID, s table.Steps) list { return newList(agent, kindStep, s.Start) }

func cutList(agent hawser.AgentID, revision uint64) list { return newList(agent, kindCut, revision) }

func (l list) key(k table.StepKey) []byte { return slices.Concat(l.prefix, k.Scope[:], k.Call[:]) }

// parse decodes a stored key and value of the list.
func (l list) parse(key, value []byte) (e entry, err error) {
	e.txn, err = table.ParseTxn(value)
	if err != nil || table.Decode(key[len(l.prefix):], &e.key) != nil {
		return e, table.DamagedKey("transaction of a step", l.agent, 0)
	}
	return e, nil
}

// read returns the entries of l whose identity begins with the given bytes.
func (c Entries) read(l list, scope []byte) (found []entry, err error) {
	lower := slices.Concat(l.prefix, scope)
	err = c.Scan(lower, table.KeyAfter(lower), func(key, value []byte) (bool, error) {
		e, err := l.parse(key, value)
		found = append(found, e)
		return true, err
	})
	return found, err
}

// current returns the entries of an agent's running step whose identity begins with the given bytes.
func (c Entries) current(a *table.Agent, scope []byte) ([]entry, error) {
	if a.Steps.Count == 0 {
		return nil, nil
	}
	return c.read(stepList(a.ID, a.Steps), scope)
}

// dropList removes all keys of l.
func (c Entries) dropList(l list) error {
	var keys [][]byte
	err := c.Scan(l.prefix, table.KeyAfter(l.prefix), func(key, _ []byte) (bool, error) {
		keys = append(keys, slices.Clone(key))
		return true, nil
	})
	for _, key := range keys {
		c.Drop(key)
	}
	return err
}

// Find returns the commit or the undecided attempt with an identity, or nil. For an undecided attempt, the
// record is that of its beginning.
func (c Entries) Find(a *table.Agent, k table.StepKey) (*table.TxnRecord, error) {
	if a.Steps.Count == 0 {
		return nil, nil //nolint:nilnil // nil means no entry, as documented
	}
	l := stepList(a.ID, a.Steps)
	key := l.key(k)
	value, err := c.Get(key)
	if err != nil || value == nil {
		return nil, err
	}
	e, err := l.parse(key, value)
	return &e.txn, err
}

// Add stores a transaction whose identity has no entry.
func (c Entries) Add(a *table.Agent, k table.StepKey, t *table.TxnRecord) {
	a.Steps.Count++
	c.Replace(a, k, t)
}

// Replace stores a transaction whose identity has an entry.
func (c Entries) Replace(a *table.Agent, k table.StepKey, t *table.TxnRecord) {
	a.Changed = true // an increment must name the agent, so that readers notice if a purge has removed it
	c.PutListed(stepList(a.ID, a.Steps).key(k), table.Encode(nil, t))
}

// Remove removes an existing entry.
func (c Entries) Remove(a *table.Agent, k table.StepKey) {
	c.Drop(stepList(a.ID, a.Steps).key(k))
	a.Steps.Count--
	a.Changed = true
}

// Forget removes all entries of an agent. Its next step runs from its newest version, or follows the
// delete that has removed its versions.
func (c Entries) Forget(a *table.Agent) error {
	if c.State.Level < table.Level11 {
		return nil
	}
	if err := c.dropMarks(a); err != nil {
		return err
	}
	ended := a.Steps
	a.Steps = table.Steps{Start: max(a.Live, a.Floor)}
	a.Changed = true
	return c.Release(a.ID, ended)
}

// ForgetUndone removes the commits that have given an agent a version after the version to.
func (c Entries) ForgetUndone(a *table.Agent, to uint64) error {
	found, err := c.current(a, nil)
	if err != nil {
		return err
	}
	for i := range found {
		t := &found[i].txn
		if own := t.Participant(a.ID); own >= 0 && t.Versions[own] > to {
			c.Remove(a, found[i].key)
		}
	}
	return nil
}

// Release removes the entries of a step that can no longer be repeated.
func (c Entries) Release(agent hawser.AgentID, s table.Steps) error {
	if s.Count == 0 {
		return nil
	}
	return c.dropList(stepList(agent, s))
}

// Revive returns to an undeleted agent the commits that it had in the trash.
func (c Entries) Revive(a *table.Agent, was table.Steps) error {
	a.Steps = table.Steps{Start: was.Start, Count: was.Count}
	a.Changed = true
	found, err := c.current(a, nil)
	if err != nil {
		return err
	}
	for i := range found {
		if found[i].txn.State == hawser.TxnCommitted {
			c.NoteChange(stepList(a.ID, was).key(found[i].key))
		} else {
			c.Remove(a, found[i].key)
		}
	}
	return nil
}
