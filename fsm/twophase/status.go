// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"bytes"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// This file has the reads with which the leader collects votes in memory.

// VoterStatus describes whether an agent can vote in memory, and who votes for it.
type VoterStatus struct {
	// Head is the newest version, or 0. Seen is the highest version number that the agent has used.
	Head, Seen uint64
	// Fence is the fencing token of the agent's claim. If the claim is ending, no voter has that token. Fence is 0
	// for an agent without an owner or a waiter.
	Fence uint64
	// Turn is the revision at which the first transaction in the agent's queue began, or 0.
	Turn uint64
	// IsLocked is set if the agent has a stored yes. Owes is set if it has not acknowledged a decision.
	IsLocked, Owes bool

	// Prefix is the served prefix whose workers vote for the agent, or "". It is set only if Fence is 0.
	// Schema and IsFinished describe the newest version of such an agent.
	Prefix, Schema string
	IsFinished     bool
}

// VoterStatus returns the status of an agent.
func (c Txns) VoterStatus(id hawser.AgentID) (VoterStatus, error) {
	a, err := c.Agent(id)
	if err != nil {
		return VoterStatus{}, err
	}
	s := VoterStatus{Head: a.Live, Seen: a.Head, Turn: a.Turn, IsLocked: a.Locked, Owes: a.Open > 0}
	if a.Busy {
		s.Fence = c.Token(a.Epoch)
	}
	if a.Busy || a.Live == 0 || c.State.Served == 0 {
		return s, nil
	}
	head, err := c.Record(id, a.Live)
	if err != nil || head == nil {
		return s, table.DamagedOr(err, "record", id, a.Live)
	}
	s.Schema = head.Schema
	s.IsFinished = head.HasFinished()
	s.Prefix, err = queue.Index{Tx: c.Tx}.VotingPrefix(id, head)
	return s, err
}

// Recorded describes the record of a transaction.
type Recorded struct {
	hawser.TxnInfo
	// BegunRev is the revision at which the transaction got its record.
	BegunRev uint64
}

// Recorded returns the record with an ID, or nil if there is none.
func (c Txns) Recorded(id hawser.TxnID) (*Recorded, error) {
	t, err := c.Txn(id)
	if err != nil || t == nil {
		return nil, err
	}
	return &Recorded{txnInfo(&t.TxnRecord), t.BegunRev}, nil
}

// Unfinished returns the records of all namespaces that are undecided, or lack an acknowledgement. It
// returns none during an import.
func (c Txns) Unfinished() (found []*Recorded, err error) {
	if c.State.Importing {
		return nil, nil
	}
	err = c.Scan([]byte{table.PrefixTxn}, []byte{table.PrefixTxn + 1}, func(key, value []byte) (bool, error) {
		t, err := table.ParseTxn(bytes.Clone(value))
		if err != nil {
			return false, table.Damaged("transaction "+strings.ReplaceAll(string(key[1:]), "\x00", "/"), err)
		}
		if !t.Done() {
			found = append(found, &Recorded{txnInfo(&t), t.BegunRev})
		}
		return true, nil
	})
	return found, err
}

// Payload returns the payload for participant i of a transaction with a record.
func (c Txns) Payload(id hawser.TxnID, i int) ([]byte, error) {
	payload, err := c.Get(payloadKey(nil, id, uint32(i)))
	return bytes.Clone(payload), err
}

// CommittedVersion reports whether an attempt of a transaction has committed, and returns the version that it
// has created for an agent, or 0.
func (c Txns) CommittedVersion(id hawser.TxnID, attempt uint64, agent hawser.AgentID) (version uint64, hasCommitted bool, err error) {
	used, err := c.usesOf(id)
	if err != nil || used.commit == nil || attemptOf(used.commit) != attempt {
		return 0, false, err
	}
	i := used.commit.Participant(agent)
	if i < 0 {
		return 0, false, nil
	}
	return used.commit.Versions[i], true, nil
}

// CommittedHead returns an agent's newest version if a transaction has created it, and otherwise 0.
func (c Txns) CommittedHead(id hawser.AgentID) (uint64, error) {
	a, err := c.Agent(id)
	if err != nil || a.Live == 0 {
		return 0, err
	}
	head, err := c.Record(id, a.Live)
	if err != nil || head == nil || head.Txn == "" {
		return 0, err
	}
	return a.Live, nil
}
