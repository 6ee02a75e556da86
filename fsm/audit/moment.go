// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"encoding/binary"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// gathered is for how long refused writes of an instance to an agent are one moment. It is frozen
// at [table.Level2].
const gathered = time.Hour

// Fact is something that happened by itself, and not because somebody asked for it. Its Kind
// decides which fields are set.
type Fact struct {
	Kind hawser.MomentKind
	// Node is the id of the node, and Agent the agent, that it is about.
	Node  string
	Agent hawser.AgentID
	// Instance owns the agent, has lost it, or was refused. Other is who came before or after it,
	// or who owns the agent instead; of a leader it is the one before.
	Instance, Other string
	// Name is that of a condition, or the version of a node's program.
	Name string
	// Number is a term, a feature level or a version.
	Number uint64
	// Since is when something began that this ends or tells of, in unix nanoseconds, 0 if it has
	// no length: a condition, the silence of an owner, the time without one.
	Since int64
	// Reason says why, as far as it is known.
	Reason string
	// Count is how many times it happened, until the time Until; 0 for once.
	Count uint64
	Until int64
}

// Fields implements [table.Record]. Count and Until have a fixed length, so that a moment can count
// up in its place.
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

// Moment is a fact with its time.
type Moment struct {
	stamp
	Fact
}

// Fields implements [table.Record].
func (m *Moment) Fields(f *table.Fields) {
	m.fields(f)
	m.Fact.Fields(f)
}

// openKey is the key of what a fact begins or ends, nil if it does neither. The value is the number
// of the moment that began it, on the shelf of agents.
func (x *Fact) openKey() []byte {
	var what byte
	var instance string
	switch x.Kind { //nolint:exhaustive // the others have no length
	case hawser.MomentClaimLost, hawser.MomentTakenOver:
		what = 'c'
	case hawser.MomentUnhealthy, hawser.MomentHealthy:
		what = 'h'
	case hawser.MomentWriteRefused:
		what, instance = 'w', x.Instance
	default:
		return nil
	}
	key := append(table.AgentKey(append(bookKey(), 'o'), what, x.Agent), 0)
	return append(key, instance...)
}

// begins reports whether a fact may end, or be counted up, later.
func (x *Fact) begins() bool {
	return x.Kind == hawser.MomentClaimLost && x.Other == "" || x.Kind == hawser.MomentUnhealthy || x.Kind == hawser.MomentWriteRefused
}

// ends reports whether a fact is the end of another one.
func (x *Fact) ends() bool { return x.Kind == hawser.MomentTakenOver || x.Kind == hawser.MomentHealthy }

// open returns the moment that began what a key stands for, and its number, nil for none.
func (r read) open(key []byte) (*Moment, uint64, error) {
	value, err := r(key)
	if err != nil || value == nil {
		return nil, 0, err
	}
	if len(value) != 8 {
		return nil, 0, table.Damaged("history of the cluster", table.ErrMalformed)
	}
	number := binary.BigEndian.Uint64(value)
	if value, err = r(entryKey(ofAgents, number)); err != nil {
		return nil, 0, err
	}
	m, err := table.Parse[Moment](value)
	if err != nil {
		return nil, 0, table.Damaged("history of the cluster", err)
	}
	return m, number, nil
}

// Tell keeps facts as moments. An agent that changes its owner in good order, or a healthy owner, is
// no news. Further refusals of an instance are counted in the first moment, for an hour.
func Tell(tx *table.Tx, facts ...Fact) error {
	var news []*Moment
	for i := range facts {
		m := &Moment{Fact: facts[i]}
		is, err := m.isNews(tx)
		if err != nil {
			return err
		}
		if is {
			news = append(news, m)
		}
	}
	if news == nil {
		return nil
	}
	b, err := read(tx.Get).book()
	if err != nil {
		return err
	}
	for _, m := range news {
		shelf := ofNodes
		if m.Kind.IsOfAgent() {
			shelf = ofAgents
		}
		m.stamp = b.next(tx)
		if number := b.add(tx, shelf, m); m.begins() {
			tx.Put(m.openKey(), binary.BigEndian.AppendUint64(nil, number))
		}
	}
	if _, err := b.trim(tx, maxTrimmed+2*len(news)); err != nil {
		return err
	}
	tx.Put(bookKey(), table.Encode(nil, b))
	return nil
}

// isNews reports whether a moment is to be kept. It completes the end of something, and counts a
// refusal where one is known.
func (m *Moment) isNews(tx *table.Tx) (bool, error) {
	counts := m.Kind == hawser.MomentWriteRefused
	if !m.ends() && !counts {
		return true, nil
	}
	key := m.openKey()
	begun, number, err := read(tx.Get).open(key)
	switch {
	case err != nil:
		return false, err
	case m.ends() && begun == nil:
		return false, nil
	case m.ends():
		tx.Drop(key)
		m.Other, m.Since = begun.Instance, begun.Time
	case begun != nil && tx.State.Time-begun.Time < int64(gathered):
		begun.Count++
		begun.Until = tx.State.Time
		tx.Put(entryKey(ofAgents, number), table.Encode(nil, begun))
		return false, nil
	default:
		m.Count, m.Until = 1, tx.State.Time
	}
	return true, nil
}

// forget is called before a moment of the shelf of agents goes.
func forget(tx *table.Tx, number uint64, value []byte) error {
	m, err := table.Parse[Moment](value)
	if err != nil {
		return table.Damaged("history of the cluster", err)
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
