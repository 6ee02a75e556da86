// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package metric

import (
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level3] and must not change.
const (
	// maxSetsPerAgent limits the metric sets of one agent, and maxNamespaceBytes limits the total
	// size of all sets in a namespace.
	maxSetsPerAgent   = 500
	maxNamespaceBytes = 64 << 20
	// seriesBytes is the fixed overhead in bytes that is counted for each agent with metrics, in
	// addition to its metric sets and its name.
	seriesBytes = 512
	// maxSets, maxSetBytes and maxWhy limit the number of metric sets in an [Observe], the size of
	// each set, and the length of the command's Why field.
	maxSets, maxSetBytes, maxWhy = 50, 5 << 10, 256
	hour                         = int64(time.Hour)
)

// Observe appends sets of metrics to an agent's series.
type Observe struct {
	Agent hawser.AgentID
	Sets  []Set
	// Why explains what is unusual about the most anomalous metric set. Far is that set's anomaly
	// score; higher is more anomalous.
	Why string
	Far uint64
}

// minSet is the minimum encoded size of a set.
const minSet = 3

// Fields implements [table.Record].
func (o *Observe) Fields(f *table.Fields) {
	f.Agent(&o.Agent)
	for i := range table.Items(f, minSet, &o.Sets) {
		o.Sets[i].Fields(f)
	}
	f.String(&o.Why)
	f.Uint(&o.Far)
}

// Traits implements fsm.Treated.
func (o *Observe) Traits() table.Traits { return table.Traits{Grows: true} }

// Apply stores the metric sets. If the namespace then exceeds its limit, Apply evicts the metric
// sets of other agents.
func (o *Observe) Apply(tx *table.Tx) (table.Result, error) {
	values := make([][]byte, len(o.Sets))
	for i := range o.Sets {
		values[i] = table.Encode(nil, &o.Sets[i])
	}
	isLong := func(value []byte) bool { return len(value) > maxSetBytes }
	if !table.ValidAgent(o.Agent) || len(values) == 0 || len(values) > maxSets || slices.ContainsFunc(values, isLong) || len(o.Why) > maxWhy {
		return tx.Refuse(table.Invalid("observe", "invalid agent name or metric sets"))
	}
	s, err := Of(tx, o.Agent)
	if err != nil {
		return table.Result{}, err
	}
	before := s.bytes
	s.touch(tx, o.Agent)
	for i, value := range values {
		if err := s.add(tx, o.Agent, value); err != nil {
			return table.Result{}, err
		}
		if o.Sets[i].Odd {
			s.recordAnomaly(tx.State.Time, o)
		}
	}
	tx.Put(seriesKey(o.Agent), table.Encode(nil, &s))
	used, err := count(tx, o.Agent.Namespace, before, s.bytes)
	if err == nil && used > maxNamespaceBytes {
		err = evict(tx, o.Agent, used-maxNamespaceBytes)
	}
	return tx.Result(), err
}

// touch updates the agent's entry in the eviction index, which orders agents by the time of their
// last metrics. It moves the entry at most once an hour.
func (s *Series) touch(tx *table.Tx, id hawser.AgentID) {
	now := tx.State.Time
	switch {
	case s.Count == 0:
		s.Begun, s.bytes = now, uint64(seriesBytes+len(id.Name))
	case now-s.used < hour:
		return
	default:
		tx.Drop(usedKey(id, s.used))
	}
	s.used = now
	tx.PutListed(usedKey(id, now), []byte{table.StoredFormat})
}

// add stores an encoded metric set. If the agent already has the maximum number of sets, add
// overwrites the oldest set.
func (s *Series) add(tx *table.Tx, id hawser.AgentID, value []byte) error {
	key := setKey(id, s.Count)
	s.bytes += uint64(len(key) + len(value))
	if s.Count >= maxSetsPerAgent {
		old, err := tx.Get(key)
		if err != nil {
			return err
		}
		s.bytes -= uint64(len(key) + len(old))
	}
	tx.Put(key, value)
	s.Count++
	return nil
}

func (s *Series) recordAnomaly(now int64, o *Observe) {
	if !s.IsAnomalous(now) {
		s.Odd, s.OddSince, s.worstScore = 0, now, 0
	}
	if o.Far >= s.worstScore {
		s.Worst, s.worstScore = o.Why, o.Far
	}
	s.Odd, s.OddAt, s.Why = s.Odd+1, now, o.Why
}

// count updates the total size of a namespace's metrics after one agent's metrics changed from
// before to after bytes. It returns the new total.
func count(tx *table.Tx, namespace string, before, after uint64) (uint64, error) {
	var t total
	if err := read(tx, totalKey(namespace), &t); err != nil || before == after {
		return t.bytes, err
	}
	if t.bytes += after - before; t.bytes == 0 {
		tx.Drop(totalKey(namespace))
	} else {
		tx.Put(totalKey(namespace), table.Encode(nil, &t))
	}
	return t.bytes, nil
}

// evict frees the given number of bytes in an agent's namespace by evicting the least recently
// used other agents.
func evict(tx *table.Tx, id hawser.AgentID, bytes uint64) error {
	var idle []hawser.AgentID
	prefix, freed := usedPrefix(id.Namespace), uint64(0)
	err := tx.Scan(prefix, table.KeyAfter(prefix), func(key, _ []byte) (bool, error) {
		other := hawser.AgentID{Namespace: id.Namespace, Name: string(key[len(prefix)+8:])}
		if other == id {
			return true, nil
		}
		s, err := Of(tx, other)
		idle, freed = append(idle, other), freed+s.bytes
		return freed < bytes, err
	})
	for i := 0; i < len(idle) && err == nil; i++ {
		err = Forget(tx, idle[i])
	}
	return err
}

// Forget removes all metric sets of an agent.
func Forget(tx *table.Tx, id hawser.AgentID) error {
	if tx.State.Level < table.Level3 {
		return nil
	}
	s, err := Of(tx, id)
	if err != nil || s.Count == 0 {
		return err
	}
	for number := range min(s.Count, maxSetsPerAgent) {
		tx.Drop(setKey(id, number))
	}
	tx.Drop(usedKey(id, s.used))
	tx.Drop(seriesKey(id))
	_, err = count(tx, id.Namespace, s.bytes, 0)
	return err
}
