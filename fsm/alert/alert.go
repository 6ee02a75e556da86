// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"bytes"
	"encoding/binary"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Kind is the reason why a person is needed. The values are stored, so only append.
type Kind uint8

// These are the kinds of signals (alerts). The comment on each kind gives the meaning of
// [Key.Number].
const (
	Question   Kind = iota + 1 // Key.Number is the first version that asks the question
	Message                    // Key.Number is the number of the question in the inbox
	Hang                       // Key.Number is the run's newest version
	NoWorker                   // Key.Number is the newest version number of the agent that waits for a worker
	Quarantine                 // Key.Number is the first version of the supervisor's record that shows the quarantine
	Token                      // Key.Number is the token's expiry in Unix nanoseconds
	kindCount                  // marks the end of the kinds that [table.Level3] supports
)

// These signal kinds were added in [table.Level4].
const (
	UnknownEffect = kindCount + iota // Key.Number is the revision at which the effect began
	ServiceWait                      // Key.Number is the epoch of the owner's claim
	Crashing                         // Key.Number is the version with [hawser.LabelCrashed], or the newest version when repeated failures were found
	kindEnd
)

// Level returns the feature level that introduced the kind.
func (k Kind) Level() uint32 {
	if k >= kindCount {
		return table.Level4
	}
	return table.Level3
}

// names holds the name of each kind, which the doctor's findings also use. Events store these
// names, so a released name must never change.
var names = [kindEnd]string{
	Question: "agent-waits", Message: "agent-waits", Hang: "run-stalled", NoWorker: "worker-missing", Quarantine: "agent-quarantined", Token: "token-ends",
	UnknownEffect: "effect-unknown", ServiceWait: "service-unavailable", Crashing: "agent-crashed",
}

// String returns the user-visible name. Questions and messages have the same name.
func (k Kind) String() string {
	if k >= kindEnd {
		return "unknown"
	}
	return names[k]
}

// Cluster is the placeholder agent ID for alerts that concern an access token instead of an agent.
var Cluster = hawser.AgentID{Namespace: hawser.DefaultNamespace}

// Key identifies a signal.
type Key struct {
	Agent  hawser.AgentID
	Kind   Kind
	Number uint64
}

// minKey is the minimum encoded size of a Key.
const minKey = 4

// Fields implements [table.Record].
func (k *Key) Fields(f *table.Fields) {
	f.Agent(&k.Agent)
	f.Byte((*byte)(&k.Kind))
	f.Uint(&k.Number)
}

func (k *Key) isValid() bool {
	return k.Kind > 0 && k.Kind < kindEnd && (table.ValidAgent(k.Agent) || k.Agent == Cluster)
}

// A signal is stored under one of two key prefixes: unsent until the webhook has accepted it, and
// sent afterwards.
const unsent, sent = 'n', 's'

func agentKey(family byte, id hawser.AgentID) []byte {
	return append(table.AgentKey([]byte{table.PrefixSignal}, family, id), 0)
}

func (k *Key) in(family byte) []byte {
	return binary.BigEndian.AppendUint64(append(agentKey(family, k.Agent), byte(k.Kind)), k.Number)
}

// Signal is an alert: a condition that needs a person's attention.
type Signal struct {
	Key
	// Text describes the condition, in at most [MaxText] bytes.
	Text string
	// Serial numbers the signals within a generation, and Since is the cluster time at which the
	// signal began. [Set] fills in both.
	Serial uint64
	Since  int64
}

// Fields implements [table.Record].
func (s *Signal) Fields(f *table.Fields) {
	f.Format()
	s.Key.Fields(f)
	f.String(&s.Text)
	f.Uint(&s.Serial)
	f.Int63(&s.Since)
}

// Counts holds the number of signals (alerts) of each kind.
type Counts struct {
	Open, Begun [kindEnd]uint64
	// Unsent counts the open signals that the webhook has not accepted.
	Unsent uint64
	serial uint64
}

// Fields implements [table.Record].
func (c *Counts) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&c.Unsent, &c.serial)
	for k := Question; k < kindCount; k++ {
		f.Uint(&c.Open[k], &c.Begun[k])
	}
	// Omit the counters of the signal kinds added in feature level 4 until such a signal has
	// occurred, so that the record keeps its level 3 encoding until then.
	hasLevel4 := func() bool { return c.Begun[UnknownEffect]+c.Begun[ServiceWait]+c.Begun[Crashing] > 0 }
	if f.More(hasLevel4()) {
		f.Uint(&c.Open[UnknownEffect], &c.Begun[UnknownEffect], &c.Open[ServiceWait], &c.Begun[ServiceWait], &c.Open[Crashing], &c.Begun[Crashing])
		f.Check(hasLevel4())
	}
}

func countsKey() []byte { return []byte{table.PrefixSignal} }

// Count returns the counts of all signals.
func Count(tx *table.Tx) (*Counts, error) {
	value, err := tx.Get(countsKey())
	if err != nil || value == nil {
		return &Counts{}, err
	}
	counts, err := table.Parse[Counts](value)
	if err != nil {
		return nil, table.Damaged("signal counters", err)
	}
	return counts, nil
}

// Of returns the open signals of an agent.
func Of(tx *table.Tx, id hawser.AgentID) (open []Signal, err error) {
	for _, family := range []byte{unsent, sent} {
		lower := agentKey(family, id)
		if _, err := scan(tx, lower, table.KeyAfter(lower), func(s *Signal) bool { open = append(open, *s); return true }); err != nil {
			return nil, err
		}
	}
	return open, nil
}

// Unsent returns up to limit open signals (alerts) that have not been delivered to the webhook yet,
// ordered by agent.
func Unsent(tx *table.Tx, limit int) (found []Signal, err error) {
	lower := []byte{table.PrefixSignal, unsent}
	_, err = scan(tx, lower, table.KeyAfter(lower), func(s *Signal) bool {
		found = append(found, *s)
		return len(found) < limit
	})
	return found, err
}

// Agents returns the agents that have open signals, reading up to limit signals. Pass nil as from
// in the first call, and the returned next in later calls. next is nil when the scan is complete.
func Agents(tx *table.Tx, from []byte, limit int) (found []hawser.AgentID, next []byte, err error) {
	if from == nil {
		from = []byte{table.PrefixSignal, unsent}
	}
	next, err = scan(tx, from, table.KeyAfter(countsKey()), func(s *Signal) bool {
		found = append(found, s.Agent)
		return len(found) < limit
	})
	return found, next, err
}

// scan calls yield with each signal whose key is in [lower, upper). If yield ends the scan, next is
// the key at which to resume.
func scan(tx *table.Tx, lower, upper []byte, yield func(*Signal) bool) (next []byte, err error) {
	err = tx.Scan(lower, upper, func(key, value []byte) (bool, error) {
		s, err := table.Parse[Signal](value)
		if err != nil || !s.isValid() {
			return false, table.Damaged("signal", table.ErrMalformed)
		}
		if !yield(s) {
			next = append(bytes.Clone(key), 0)
		}
		return next == nil, nil
	})
	return next, err
}
