// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "github.com/hawserdb/hawser"

// StepScope is the hash of a place in which a step begins transactions: the messages that the step has
// taken, an effect, or a durable step.
type StepScope [16]byte

// StepKey identifies a transaction in every repeat of its step.
type StepKey struct {
	Scope StepScope
	// Call is the hash of the participants, their payloads, and the count of equal transactions.
	Call [16]byte
}

// Fields implements [Record].
func (k *StepKey) Fields(f *Fields) {
	f.Raw(k.Scope[:])
	f.Raw(k.Call[:])
}

// Steps locates the transactions that an agent's running step has begun; see package step.
type Steps struct {
	// Start is the number of the version from which the step runs, or 0 if that is not known.
	Start uint64
	// Count is the number of the step's commits and undecided attempts.
	Count uint64
	// Marks is an upper bound on the number of scopes that are marked as forgotten.
	Marks uint64
}

// Fields implements [Record].
func (s *Steps) Fields(f *Fields) {
	f.Uint(&s.Start, &s.Count, &s.Marks)
	f.Check(*s != Steps{})
}

// TxnStep names the step that has begun a transaction.
type TxnStep struct {
	Agent hawser.AgentID
	// Epoch is the epoch of the claim under which the step runs.
	Epoch uint64
	Key   StepKey
}

// IsZero reports whether s names no step.
func (s *TxnStep) IsZero() bool { return s.Epoch == 0 }

// Fields implements [Record].
func (s *TxnStep) Fields(f *Fields) {
	f.Agent(&s.Agent)
	f.Uint(&s.Epoch)
	s.Key.Fields(f)
	f.Check(!s.IsZero())
}
