// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "github.com/hawserdb/hawser"

// StagedVote is an agent's yes vote in an undecided transaction.
type StagedVote struct {
	// Txn is the id of the transaction, in the agent's namespace.
	Txn string
	// Version is the agent's next version if the transaction commits, nil if the agent stays
	// as it is.
	Version *VersionRecord
}

// Fields implements [Record].
func (s *StagedVote) Fields(f *Fields) {
	f.Format()
	f.String(&s.Txn)
	if Some(f, &s.Version) {
		s.Version.Fields(f)
	}
}

// StagedKey returns the key of an agent's staged vote.
func StagedKey(agent hawser.AgentID) []byte { return AgentKey(nil, PrefixStaged, agent) }

// StagedBy returns the vote that a locked agent has staged.
func (tx *Tx) StagedBy(id hawser.AgentID) (*StagedVote, error) {
	value, err := tx.Get(StagedKey(id))
	if err != nil {
		return nil, err
	}
	if value == nil {
		return nil, DamagedKey("staged vote", id, 0)
	}
	s, err := Parse[StagedVote](value)
	if err != nil {
		return nil, DamagedKey("staged vote", id, 0)
	}
	return s, nil
}
