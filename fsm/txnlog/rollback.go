// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"math"
	"slices"
	"sort"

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

// Step is the part of a [Rollback] that determines which versions it undoes.
type Step struct {
	Made, To, Revision uint64
	Time               int64
}

// Steps holds rollbacks of one agent, oldest first.
type Steps []Step

// StepsAfter returns the rollbacks of an agent that followed the given version.
func (l Log) StepsAfter(agent hawser.AgentID, version uint64) (steps Steps, err error) {
	if l.Rollbacks == 0 {
		return nil, nil
	}
	err = l.tx.Scan(rollbackKey(agent, math.MaxUint64), rollbackKey(agent, version), func(_, value []byte) (bool, error) {
		r, err := table.Parse[Rollback](value)
		if err != nil {
			return false, l.damaged()
		}
		steps = append(steps, Step{Made: r.Made, To: r.To, Revision: r.Revision, Time: r.Time})
		return true, nil
	})
	slices.Reverse(steps)
	return steps, err
}

// Until returns the rollbacks up to a revision.
func (s Steps) Until(revision uint64) Steps {
	return s[:sort.Search(len(s), func(i int) bool { return s[i].Revision > revision })]
}

// inEffect yields the rollbacks from which the agent's newest version descends, newest first. It omits a
// rollback that was itself rolled back. Each one undoes the versions between its To and its Made.
func (s Steps) inEffect(yield func(Step) bool) {
	ancestor := uint64(math.MaxUint64)
	for _, step := range slices.Backward(s) {
		if step.Made > ancestor {
			continue
		}
		if !yield(step) {
			return
		}
		ancestor = step.To
	}
}

// UndoneBy returns the revision of the rollback that has undone a version, or 0 if the agent's newest
// version descends from that version.
func (s Steps) UndoneBy(version uint64) uint64 {
	for step := range s.inEffect {
		if step.Made <= version {
			break
		}
		if step.To < version {
			return step.Revision
		}
	}
	return 0
}
