// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"encoding/binary"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// coalesceWindow is the period over which an instance's rejected writes to an agent are combined
// into one event of the cluster history. It is frozen at [table.Level2].
const coalesceWindow = time.Hour

// Fact is an event in the cluster history that no caller requested. Its Kind determines which
// fields are set.
type Fact struct {
	Kind hawser.MomentKind
	// Node and Agent identify the node or agent concerned.
	Node  string
	Agent hawser.AgentID
	// Instance is the instance that owns the agent, lost the agent, or had a write rejected. Other
	// is the second instance involved: the previous owner, the next owner, or the owner at the time
	// of the rejection. For an election, Other is the previous leader.
	Instance, Other string
	// Name is the name of the node condition that the fact reports, or the version of a node's
	// binary.
	Name string
	// Number is a Raft term, a feature level or a version number, depending on the kind of the
	// fact.
	Number uint64
	// Since is the start of the period that the fact ends or describes, in Unix nanoseconds.
	// Examples of periods are a node's condition, an owner's silence, and the time without an
	// owner. Since is 0 for an instantaneous fact.
	Since int64
	// Reason is the cause, if known.
	Reason string
	// Count is the number of occurrences up to the time Until; 0 means one.
	Count uint64
	Until int64
}

// Fields implements [table.Record]. Count and Until have a fixed length, so that updating them does
// not change the size of the stored event.
func (x *Fact) Fields(f *table.Fields) {
	f.Byte((*byte)(&x.Kind))
	f.String(&x.Node)
	f.Agent(&x.Agent)
	f.String(&x.Instance, &x.Other, &x.Name)
	f.Uint(&x.Number)
	f.Int63(&x.Since)
	f.String(&x.Reason)
	counts := x.Count > 0
	if f.Bool(&counts); counts {
		until := uint64(x.Until)
		f.Fixed64(&x.Count)
		f.Fixed64(&until)
		x.Until = int64(until)
		f.Check(x.Count > 0 && x.Until >= 0)
	}
}

// Moment is a stored event of the cluster history: a [Fact] with its sequence number, time and
// revision.
type Moment struct {
	header
	Fact
}

// Fields implements [table.Record].
func (m *Moment) Fields(f *table.Fields) {
	m.fields(f)
	m.Fact.Fields(f)
}

// openKey returns the storage key that tracks an ongoing condition, such as an agent having no
// owner, if this fact begins or ends one. Otherwise it returns nil. The value under the key is the
// number of the cluster history event that began the condition.
func (x *Fact) openKey() []byte {
	var what byte
	var instance string
	switch x.Kind { //nolint:exhaustive // the other kinds neither begin nor end a period
	case hawser.MomentClaimLost, hawser.MomentTakenOver:
		what = 'c'
	case hawser.MomentUnhealthy, hawser.MomentHealthy:
		what = 'h'
	case hawser.MomentWriteRefused:
		what, instance = 'w', x.Instance
	default:
		return nil
	}
	key := append(table.AgentKey(append(metadataKey(), 'o'), what, x.Agent), 0)
	return append(key, instance...)
}

// begins reports whether the fact begins a period, such as a time without an owner. A later fact
// may end that period, or be counted as another occurrence within it.
func (x *Fact) begins() bool {
	return x.Kind == hawser.MomentClaimLost && x.Other == "" || x.Kind == hawser.MomentUnhealthy || x.Kind == hawser.MomentWriteRefused
}

// ends reports whether the fact ends a period that an earlier fact began: a time without an owner,
// or with an unhealthy owner.
func (x *Fact) ends() bool { return x.Kind == hawser.MomentTakenOver || x.Kind == hawser.MomentHealthy }

// open returns the cluster history event that began an ongoing period, such as a time without an
// owner, and the event's number. key comes from [Fact.openKey]. The event is nil if no such period
// is ongoing.
func (r getter) open(key []byte) (*Moment, uint64, error) {
	value, err := r(key)
	if err != nil || value == nil {
		return nil, 0, err
	}
	if len(value) != 8 {
		return nil, 0, table.Damaged("cluster history", table.ErrMalformed)
	}
	number := binary.BigEndian.Uint64(value)
	if value, err = r(entryKey(agentQueue, number)); err != nil {
		return nil, 0, err
	}
	m, err := table.Parse[Moment](value)
	if err != nil {
		return nil, 0, table.Damaged("cluster history", err)
	}
	return m, number, nil
}

// AddFacts stores facts in the cluster history. It skips a change of owner after a normal release,
// and a healthy report that does not follow an unhealthy one. For an hour after an instance's first
// rejected write, further rejections only increase the count of the existing entry.
func AddFacts(tx *table.Tx, facts ...Fact) error {
	var added []*Moment
	for i := range facts {
		m := &Moment{Fact: facts[i]}
		is, err := m.shouldStore(tx)
		if err != nil {
			return err
		}
		if is {
			added = append(added, m)
		}
	}
	if added == nil {
		return nil
	}
	b, err := getter(tx.Get).metadata()
	if err != nil {
		return err
	}
	for _, m := range added {
		queue := nodeQueue
		if m.Kind.IsOfAgent() {
			queue = agentQueue
		}
		m.header = b.next(tx)
		if number := b.add(tx, queue, m); m.begins() {
			tx.Put(m.openKey(), binary.BigEndian.AppendUint64(nil, number))
		}
	}
	if _, err := b.trim(tx, maxTrimmed+2*len(added)); err != nil {
		return err
	}
	tx.Put(metadataKey(), table.Encode(nil, b))
	return nil
}

// shouldStore reports whether m must be stored as a new event in the cluster history. If m ends a
// period, such as a time without an owner, shouldStore fills in m's remaining fields. If m is a
// rejected write and a matching event already exists, shouldStore increments that event's count
// instead.
func (m *Moment) shouldStore(tx *table.Tx) (bool, error) {
	counts := m.Kind == hawser.MomentWriteRefused
	if !m.ends() && !counts {
		return true, nil
	}
	key := m.openKey()
	begun, number, err := getter(tx.Get).open(key)
	switch {
	case err != nil:
		return false, err
	case m.ends() && begun == nil:
		return false, nil
	case m.ends():
		tx.Drop(key)
		m.Other, m.Since = begun.Instance, begun.Time
	case begun != nil && tx.State.Time-begun.Time < int64(coalesceWindow):
		begun.Count++
		begun.Until = tx.State.Time
		tx.Put(entryKey(agentQueue, number), table.Encode(nil, begun))
		return false, nil
	default:
		m.Count, m.Until = 1, tx.State.Time
	}
	return true, nil
}

// closePeriod is called when an event is evicted from the cluster history. If that event began a
// period that is still ongoing, such as a time without an owner, closePeriod removes the key that
// tracks the period.
func closePeriod(tx *table.Tx, number uint64, value []byte) error {
	m, err := table.Parse[Moment](value)
	if err != nil {
		return table.Damaged("cluster history", err)
	}
	if !m.begins() {
		return nil
	}
	key := m.openKey()
	open, err := tx.Get(key)
	if err == nil && open != nil && binary.BigEndian.Uint64(open) == number {
		tx.Drop(key)
	}
	return err
}
