// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import "github.com/hawserdb/hawser"

// StepCommit is a committed transaction that an agent's step has begun. A repeat of that step gets this
// commit, instead of beginning another transaction.
type StepCommit struct {
	// Agent is the agent of the step. It need not be a participant.
	Agent hawser.AgentID
	// Cut is the revision of the cut that has copied the commit, or 0 for a commit of the running step.
	Cut uint64
	// Start is the number of the version from which the running step began. It is 0 if that version is
	// unknown, and if Cut is set.
	Start uint64
	// Scope and Call identify the transaction in each repeat of the step.
	Scope, Call [16]byte
	// Commit shows every participant as acknowledged, and Past is not set.
	Commit Transaction
}

func (*StepCommit) itemType() itemType { return typeStepCommit }

func (s *StepCommit) fields(f *fields) {
	f.names(&s.Agent.Namespace, &s.Agent.Name)
	f.counters(&s.Cut, &s.Start)
	f.Raw(s.Scope[:])
	f.Raw(s.Call[:])
	s.Commit.fields(f)
	f.check(s.Cut == 0 || s.Start == 0, "it belongs to both a cut and a running step")
	f.check(s.Commit.State == hawser.TxnCommitted && !s.Commit.Past, "it is not committed, or marked as remembered")
}

// BelongsTo reports whether a step that runs from the agent's given version is a repeat of the step that
// made the commit, and must therefore get that commit. That excludes a commit that has given the agent a
// later version.
func (s *StepCommit) BelongsTo(version uint64) bool {
	if s.Cut != 0 || version < s.Start {
		return false
	}
	for i := range s.Commit.Participants {
		p := &s.Commit.Participants[i]
		if s.Agent == (hawser.AgentID{Namespace: s.Commit.ID.Namespace, Name: p.Name}) {
			return p.Version <= version
		}
	}
	return true
}

// NeedsSteps reports whether item needs archive format 7, which adds the step commits, the origin of the
// idempotency keys, the first tags of an inbox, and the attempt of a transaction.
func NeedsSteps(item Item) bool {
	switch item := item.(type) {
	case *TxnLogMarker:
		return item.Steps
	case *StepCommit:
		return true
	case *Inbox:
		return item.FirstTags != ""
	case *Transaction:
		return item.Attempt != 0
	case *Decision:
		return item.Attempt != 0
	}
	return false
}

// WithoutSteps returns item as format 6 contains it, or nil if that format omits it. It does not modify
// item.
func WithoutSteps(item Item) Item {
	if !NeedsSteps(item) {
		return item
	}
	switch item := item.(type) {
	case *TxnLogMarker:
		return &TxnLogMarker{Fences: true}
	case *Inbox:
		return &Inbox{ID: item.ID, Last: item.Last, Reset: item.Reset}
	case *Transaction:
		older := *item
		older.Attempt = 0
		return &older
	case *Decision:
		older := *item
		older.Attempt = 0
		return &older
	}
	return nil
}
