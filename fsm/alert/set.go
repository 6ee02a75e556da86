// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level3] and must not change.
const (
	// MaxSet limits the number of signals (alerts) that one [Set] command changes.
	MaxSet = 200
	// MaxText is the maximum length of a signal's text, in bytes.
	MaxText = 400
)

// Set is the command that opens and closes signals (alerts), and records which of them were
// delivered to the webhook. It is idempotent.
type Set struct {
	Begin     []Signal
	End, Sent []Key
}

// Fields implements [table.Record].
func (s *Set) Fields(f *table.Fields) {
	for i := range table.Items(f, minKey+1, &s.Begin) {
		s.Begin[i].Key.Fields(f)
		f.String(&s.Begin[i].Text)
	}
	for _, keys := range []*[]Key{&s.End, &s.Sent} {
		for i := range table.Items(f, minKey, keys) {
			(*keys)[i].Fields(f)
		}
	}
}

// Len returns the number of changes.
func (s *Set) Len() int { return len(s.Begin) + len(s.End) + len(s.Sent) }

// FieldLevel returns [table.Level4] if the command contains a signal kind that was added in that
// level, and otherwise 0.
func (s *Set) FieldLevel() uint32 {
	isNew := func(k Key) bool { return k.Kind >= kindCount && k.Kind < kindEnd }
	if slices.ContainsFunc(s.End, isNew) || slices.ContainsFunc(s.Sent, isNew) || slices.ContainsFunc(s.Begin, func(b Signal) bool { return isNew(b.Key) }) {
		return table.Level4
	}
	return 0
}

func (s *Set) isValid() bool {
	return s.Len() <= MaxSet &&
		!slices.ContainsFunc(slices.Concat(s.End, s.Sent), func(k Key) bool { return !k.isValid() }) &&
		!slices.ContainsFunc(s.Begin, func(b Signal) bool { return !b.isValid() || len(b.Text) > MaxText })
}

// Apply applies the changes. Only a new signal advances the revision.
func (s *Set) Apply(tx *table.Tx) (table.Result, error) {
	if !s.isValid() || s.FieldLevel() > tx.State.Level {
		return tx.Refuse(table.Invalid("set signals", fmt.Sprintf("a signal is invalid, or there are more than %d signals", MaxSet)))
	}
	c, err := Count(tx)
	if err != nil {
		return table.Result{}, err
	}
	for _, k := range s.End {
		if err := c.end(tx, k); err != nil {
			return table.Result{}, err
		}
	}
	for _, b := range s.Begin {
		if err := c.begin(tx, b); err != nil {
			return table.Result{}, err
		}
	}
	for _, k := range s.Sent {
		if err := c.markSent(tx, k); err != nil {
			return table.Result{}, err
		}
	}
	tx.Put(countsKey(), table.Encode(nil, c))
	return tx.Result(), nil
}

// stored returns the stored value of a signal (alert), and the key prefix under which it is stored.
// That prefix is the constant unsent or sent, or 0 if the signal is not open.
func stored(tx *table.Tx, k Key) (family byte, value []byte, err error) {
	for _, family := range []byte{unsent, sent} {
		if value, err = tx.Get(k.in(family)); err != nil || value != nil {
			return family, value, err
		}
	}
	return 0, nil, nil
}

func (c *Counts) begin(tx *table.Tx, s Signal) error {
	if family, _, err := stored(tx, s.Key); err != nil || family != 0 {
		return err
	}
	c.Open[s.Kind]++
	c.Begun[s.Kind]++
	c.Unsent++
	c.serial++
	s.Serial, s.Since = c.serial, tx.State.Time
	tx.PutListed(s.in(unsent), table.Encode(nil, &s))
	if tx.State.Revision == 0 {
		return nil // emit no event: an event would advance the revision, and an archive can be restored only into a cluster at revision 0
	}
	event := hawser.Event{Kind: hawser.EventSignal, Name: s.Agent, Reason: s.reason()}
	if s.Kind <= NoWorker { // for these kinds of alerts, s.Number is a version or message number
		event.Number = s.Number
	}
	tx.Revise()
	tx.Emit(event)
	return nil
}

// reason returns the Reason of the signal's event. The reason never quotes a question or message,
// because purging an agent does not remove its events.
func (s *Signal) reason() string {
	text := s.Text
	switch s.Kind { //nolint:exhaustive // the text of other signal kinds contains only names and errors, so it is safe to include
	case Question:
		text = unquoted
	case Message:
		text = "a message waits for an answer"
	}
	return s.Kind.String() + ": " + text
}

func (c *Counts) end(tx *table.Tx, k Key) error {
	family, _, err := stored(tx, k)
	if err != nil || family == 0 {
		return err
	}
	if c.Open[k.Kind]--; family == unsent {
		c.Unsent--
	}
	tx.Drop(k.in(family))
	return nil
}

func (c *Counts) markSent(tx *table.Tx, k Key) error {
	family, value, err := stored(tx, k)
	if err != nil || family != unsent {
		return err
	}
	c.Unsent--
	tx.PutListed(k.in(sent), slices.Clone(value))
	tx.Drop(k.in(unsent))
	return nil
}
