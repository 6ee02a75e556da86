// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package step

import (
	"encoding/binary"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// An archive contains the commits of running steps and the copies of cuts. It omits undecided attempts,
// which a restore aborts, and the commits in the trash.

// suffixLen is the length of a stored key after the agent's name.
const suffixLen = 2 + 8 + len(table.StepKey{}.Scope) + len(table.StepKey{}.Call)

func isMark(key []byte) bool { return len(key) > suffixLen && key[len(key)-suffixLen+1] == kindMark }

// parseKey returns an item with the agent, the list and the identity that a stored key names.
func parseKey(key []byte) (*snapshot.StepCommit, error) {
	item := &snapshot.StepCommit{}
	name, suffix := key[:max(len(key)-suffixLen, 0)], key[max(len(key)-suffixLen, 0):]
	id, ok := table.SplitAgentKey(name)
	if !ok {
		return nil, table.Damaged("transaction of a step", table.ErrMalformed)
	}
	item.Agent = id
	if number := binary.BigEndian.Uint64(suffix[2:]); suffix[1] == kindCut {
		item.Cut = number
	} else {
		item.Start = number
	}
	copy(item.Scope[:], suffix[2+8:])
	copy(item.Call[:], suffix[2+8+len(item.Scope):])
	return item, nil
}

func identityOf(item *snapshot.StepCommit) table.StepKey {
	return table.StepKey{Scope: item.Scope, Call: item.Call}
}

// keyOf is the inverse of [parseKey].
func keyOf(item *snapshot.StepCommit) []byte {
	if item.Cut != 0 {
		return cutList(item.Agent, item.Cut).key(identityOf(item))
	}
	return stepList(item.Agent, table.Steps{Start: item.Start}).key(identityOf(item))
}

// fill completes item with a stored value, and reports whether that value is a commit.
func fill(item *snapshot.StepCommit, value []byte) (isCommit bool, err error) {
	t, err := table.ParseTxn(value)
	if err != nil {
		return false, table.DamagedKey("transaction of a step", item.Agent, 0)
	}
	item.Commit = *txnlog.ItemOf(&t, false)
	return t.State == hawser.TxnCommitted, nil
}

// runningStep returns the running step of an agent in a view. Unlike [table.Tx.Agent], it caches nothing.
func (c Entries) runningStep(agent hawser.AgentID) (table.Steps, error) {
	a, _, err := table.ReadAgent(c.Source, new([]byte), agent)
	return a.Steps, err
}

// Export yields the commits of the selected agents. It omits the copies of cuts if s has a prefix,
// because the archive then has no cuts. yield must not retain the items.
func (c Entries) Export(s table.Selection, yield func(snapshot.Item) error) error {
	var agent hawser.AgentID
	var running table.Steps
	export := func(key, value []byte) (bool, error) {
		if isMark(key) {
			return true, nil
		}
		item, err := parseKey(key)
		if err != nil {
			return false, err
		}
		if item.Agent != agent {
			agent = item.Agent
			if running, err = c.runningStep(agent); err != nil {
				return false, err
			}
		}
		isRunning := item.Cut == 0 && running.Count > 0 && item.Start == running.Start
		isCopy := item.Cut != 0 && s.Below == ""
		if !isRunning && !isCopy {
			return true, nil
		}
		if isCommit, err := fill(item, value); err != nil || !isCommit {
			return true, err
		}
		return true, yield(item)
	}
	return s.Within(table.PrefixStep, func(lower, upper []byte) error { return c.Scan(lower, upper, export) })
}

// ExportChanged exports a changed key for an increment. All steps of an agent share their keys in an
// increment, so the record has the entry that the running step has for the key's identity.
func (c Entries) ExportChanged(key []byte, put increment.Put) error {
	if isMark(key) {
		return nil
	}
	item, err := parseKey(key)
	if err != nil {
		return err
	}
	recordKey, users := increment.StepCommitKey(item), []hawser.AgentID{item.Agent}
	if item.Cut == 0 {
		running, err := c.runningStep(item.Agent)
		if err != nil {
			return err
		}
		if running.Count == 0 {
			return put(recordKey, users)
		}
		item.Start = running.Start
	}
	value, exists, err := c.Source.Get(keyOf(item))
	if err != nil {
		return err
	}
	if !exists {
		return put(recordKey, users)
	}
	isCommit, err := fill(item, value)
	if err != nil {
		return err
	}
	if !isCommit {
		return put(recordKey, users)
	}
	return put(recordKey, users, item)
}

// Trash detaches the entries from an agent whose record the trash has taken over. They stay stored, but
// backups no longer contain them.
func (c Entries) Trash(a *table.Agent) error {
	if err := c.dropMarks(a); err != nil {
		return err
	}
	found, err := c.current(a, nil)
	for i := range found {
		c.NoteChange(stepList(a.ID, a.Steps).key(found[i].key))
	}
	a.Steps = table.Steps{}
	return err
}

// recordOf converts the commit of an item, and reports whether a cluster can have stored that record.
func recordOf(item *snapshot.StepCommit) (t table.TxnRecord, isValid bool) {
	t = txnlog.RecordOf(&item.Commit)
	return t, table.ValidAgent(item.Agent) && t.Check() == nil && t.Done()
}

// Import restores a commit. The agent of a running step must have been imported. The texts of refusals
// are stored, so never reword them.
func (c Entries) Import(item *snapshot.StepCommit) (refusal, err error) {
	t, isValid := recordOf(item)
	if !isValid {
		return fmt.Errorf("step commit %q is impossible", t.ID), nil
	}
	key := keyOf(item)
	there, err := c.Get(key)
	if err != nil {
		return nil, err
	}
	if there != nil {
		return fmt.Errorf("step commit %q comes twice", t.ID), nil
	}
	if item.Cut != 0 {
		c.PutListed(key, table.Encode(nil, &t))
		return nil, nil
	}
	a, err := c.Agent(item.Agent)
	if err != nil {
		return nil, err
	}
	isOtherStep := a.Steps.Count > 0 && a.Steps.Start != item.Start
	if a.Live == 0 || item.Start > a.Live || isOtherStep || a.Steps.Count >= MaxEntries {
		return fmt.Errorf("step commit %q does not fit agent %q", t.ID, item.Agent), nil
	}
	a.Steps.Start = item.Start
	c.Add(a, identityOf(item), &t)
	return nil, nil
}
