// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import "github.com/hawserdb/hawser"

// Work items hold the messages, effects, transactions and cuts of agents. They follow the items of
// all agents, in archives whose [Header] has Work set.

// Inbox says where the numbers of an agent's messages go on. It follows the messages. With an
// empty name it is about the new inboxes of the namespace, and follows those of all agents.
type Inbox struct {
	// ID may have no name.
	ID hawser.AgentID
	// Last is the number of the newest message ever.
	Last uint64
}

// Message waits in an agent's inbox. The messages of an agent come in their order.
type Message struct{ hawser.Message }

// Session is a sender that numbers its messages, with the result of the last one.
type Session struct {
	Namespace string
	ID        hawser.SessionID
	// Instance and Owner are the process and the identity that opened it.
	Instance, Owner string
	// Deadline is that of the opening, Touched the last use, in unix nanoseconds.
	Deadline, Touched int64
	Ended             bool
	// Sequence is the number of the last message, 0 for none, Digest identifies it, and the
	// rest is its result.
	Sequence         uint64
	Digest           hawser.Hash
	Agent            string
	Number, Revision uint64
	Sent             int64
}

// Journal holds effects, which follow it. A journal comes after the one from which it inherits.
type Journal struct {
	Number uint64
	// Owner is the agent that has it, zero if it is there for forks only.
	Owner hawser.AgentID
	// Parent is the journal from which it inherits what has a sequence below Position, 0 for
	// none; From is the version at which the fork left that one's agent.
	Parent, Position, From uint64
	// Inherited counts the inherited effects, InheritedBytes their results.
	Inherited, InheritedBytes uint64
	// Rewinds are the rollbacks that matter to what a version reflects.
	Rewinds []Rewind
}

// Rewind is a rollback of a journal's agent, or several: the first made version Start, the last
// one made version At, and they went back to version To.
type Rewind struct{ Start, At, To uint64 }

// Effect is an effect of a journal. Those of a journal come in the order of their sequences.
type Effect struct {
	// Effect has no Agent, and Inherited is not set. Result is the result, or its first 64 KiB.
	// It is [hawser.EffectResultNotKept] if the result is gone.
	hawser.Effect
	Journal, Sequence uint64
	// Nonce is of the call that began it last. Since is the first version that could reflect
	// the end, 0 for an effect that has not ended.
	Nonce hawser.Nonce
	Since uint64
	// Continues is set if the item repeats the item before, with the next piece of a long result.
	Continues bool
}

// Transaction is one that is not over, or one that was committed and is remembered. One that was
// not decided when the archive was made is aborted by the restore.
type Transaction struct {
	ID hawser.TxnID
	// Past says that it is over and was removed.
	Past   bool
	Manual bool
	State  hawser.TxnState
	// Digest is of its beginning.
	Digest hawser.Hash
	// Begun, Deadline and Decided are unix nanoseconds.
	Begun, Deadline, Decided int64
	// BegunAt and DecidedAt are revisions.
	BegunAt, DecidedAt uint64
	Reason             string
	Participants       []Participant
}

// Participant is an agent of a [Transaction].
type Participant struct {
	Name                          string
	Vote                          hawser.Vote
	Epoch                         uint64
	Digest                        hawser.Hash
	Reason                        string
	Quiet, Acknowledged, Resolved bool
	// Version is the one that the transaction made, 0 for none.
	Version uint64
}

// Cut names versions of agents to which they can be rolled back together.
type Cut struct {
	Name hawser.AgentID
	// Digest is of what was asked for.
	Digest   hawser.Hash
	Label    string
	ByPrefix bool
	Prefix   string
	Created  int64
	Revision uint64
	// Agents are in the namespace of the cut, in ascending order of their names.
	Agents []CutAgent
	// RolledBack counts the rollbacks; Rollbacks are the newest, oldest first.
	RolledBack uint64
	Rollbacks  []CutRollback
}

// CutAgent is a version of a [Cut].
type CutAgent struct {
	Name   string
	Number uint64
}

// CutRollback is a rollback to a [Cut].
type CutRollback struct {
	Nonce            hawser.Nonce
	Revision         uint64
	Time             int64
	LeaveOut         bool
	Instance, Reason string
	// Made are the versions that the agents of the cut got, 0 for those left out.
	Made []uint64
}

func (*Inbox) itemType() itemType       { return typeInbox }
func (*Message) itemType() itemType     { return typeMessage }
func (*Session) itemType() itemType     { return typeSession }
func (*Journal) itemType() itemType     { return typeJournal }
func (*Effect) itemType() itemType      { return typeEffect }
func (*Transaction) itemType() itemType { return typeTransaction }
func (*Cut) itemType() itemType         { return typeCut }

// IsWork reports whether an encoded item is of the work of agents.
func IsWork(encoded []byte) bool {
	return len(encoded) > 0 && itemType(encoded[0]) >= typeInbox && itemType(encoded[0]) <= typeCut
}
