// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Rollback records that version Made of an agent is a copy of its version To.
type Rollback struct {
	Agent    hawser.AgentID
	Made, To uint64
	Time     int64
	Revision uint64
}

// Fields implements [table.Record].
func (r *Rollback) Fields(f *table.Fields) {
	f.Format()
	f.Agent(&r.Agent)
	f.Uint(&r.Made, &r.To, &r.Revision)
	f.Int63(&r.Time)
	f.Check(r.To < r.Made)
}

// storedForm returns the key of r in the log and in the index, the value of both, and their size.
func (r *Rollback) storedForm() (key, index, value []byte, size uint64) {
	key = append(newPosition(r.Time, r.Revision, 0).keyIn(itemList(r.Agent.Namespace)), r.Agent.Name...)
	index, value = rollbackKey(r.Agent, r.Made), table.Encode(nil, r)
	return key, index, value, uint64(len(key) + len(index) + 2*len(value))
}

// RecordRollback records a rollback of the current command, if the log has an entry with the agent.
func RecordRollback(tx *table.Tx, agent hawser.AgentID, made, to uint64) error {
	l, err := Open(tx, agent.Namespace)
	if err != nil {
		return err
	}
	hasEntry := false
	err = l.Scan(Query{Before: PositionAt(math.MaxInt64), Agent: agent.Name}, func(*table.TxnRecord) (bool, error) {
		hasEntry = true
		return false, nil
	})
	if hasEntry {
		l.addRollback(&Rollback{Agent: agent, Made: made, To: to, Time: tx.State.Time, Revision: tx.State.Revision})
	}
	return err
}

func (l Log) addRollback(r *Rollback) {
	key, index, value, size := r.storedForm()
	l.tx.PutListed(key, value)
	l.tx.PutListed(index, value)
	l.Rollbacks++
	l.grow(r.Time, size, true)
}

func (l Log) removeRollback(r *Rollback) {
	key, index, _, size := r.storedForm()
	l.tx.Drop(key)
	l.tx.Drop(index)
	l.Rollbacks--
	l.shrink(size, true)
}

// IsUndone reports whether an agent's newest version does not descend from the given version, which
// a transaction in the log has created. It follows the rollbacks backwards from the newest version,
// so a rollback that was itself rolled back does not count.
func (l Log) IsUndone(agent hawser.AgentID, version uint64) (bool, error) {
	if l.Rollbacks == 0 || version == 0 {
		return false, nil
	}
	d := NewDescent(version)
	err := l.tx.Scan(rollbackKey(agent, math.MaxUint64), rollbackKey(agent, version), func(_, value []byte) (bool, error) {
		r, err := table.Parse[Rollback](value)
		if err != nil {
			return false, l.damaged()
		}
		return d.Follow(r.Made, r.To), nil
	})
	return d.IsUndone(), err
}

// Descent determines whether an agent's newest version descends from a given version.
type Descent struct{ version, ancestor uint64 }

// NewDescent returns a Descent that starts at the newest version.
func NewDescent(version uint64) Descent { return Descent{version, math.MaxUint64} }

// Follow takes the agent's next rollback, newest first, and reports whether older rollbacks matter.
func (d *Descent) Follow(made, to uint64) bool {
	if made <= d.version {
		return false
	}
	if made <= d.ancestor {
		d.ancestor = to
	}
	return d.ancestor > d.version
}

// IsUndone reports whether the rollbacks so far have undone the version.
func (d *Descent) IsUndone() bool { return d.ancestor < d.version }
