// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import "github.com/hawserdb/hawser"

// Work items hold the messages, effects, transactions and cuts of agents. They follow the items of
// all agents, in archives whose [Header] has Work set.

// Inbox records the last message number of an agent. In an archive, it comes after that agent's
// messages. An Inbox with an empty agent name instead records the number above which the
// namespace's new inboxes start, and comes after the inboxes of all agents.
type Inbox struct {
	// ID is the agent. Its Name is empty in the item that describes a whole namespace.
	ID hawser.AgentID
	// Last is the highest message number ever assigned.
	Last uint64
	// Reset is the revision of the last rollback to a cut, after which a question may be
	// missing. It is 0 below format 5.
	Reset uint64
	// FirstTags holds the sorted tags that a message has left for the agent's first version, separated
	// by newlines. It is empty below format 7.
	FirstTags string
}

// Message is a message in an agent's inbox. An agent's messages appear in order.
type Message struct{ hawser.Message }

// Session is a sender that numbers its messages. It records the result of the last send.
type Session struct {
	Namespace string
	ID        hawser.SessionID
	// Instance is the process that opened the session, and Owner is that process's identity.
	Instance, Owner string
	// Deadline is the deadline of the request that opened the session. Touched is the time of the
	// session's last use. Both are in Unix nanoseconds.
	Deadline, Touched int64
	Ended             bool
	// Sequence is the number of the last message, or 0, and Digest identifies that message. The
	// remaining fields are the result of sending it.
	Sequence         uint64
	Digest           hawser.Hash
	Agent            string
	Number, Revision uint64
	Sent             int64
	// TimeoutEnd is the time at which the asker of the session's question stops waiting, or 0.
	TimeoutEnd int64
}

// Journal is a journal of effects; its Effect items follow it. A journal appears after the journal
// that it inherits from.
type Journal struct {
	Number uint64
	// Owner is the journal's agent, or zero if the journal is kept only for forks.
	Owner hawser.AgentID
	// Parent is the journal that this journal inherits effects from, or 0. It inherits the effects
	// whose sequence numbers are less than Position. From is the version at which the parent's
	// agent was forked.
	Parent, Position, From uint64
	// Inherited counts the inherited effects, and InheritedBytes is the size of their results.
	Inherited, InheritedBytes uint64
	// Rewinds lists the agent's rollbacks, which determine which effect outcomes each version
	// includes.
	Rewinds []Rewind
}

// Rewind summarizes one or more rollbacks of a journal's agent to version To. The first rollback
// created version Start, and the last created version At.
type Rewind struct{ Start, At, To uint64 }

// Effect is an entry of a journal. A journal's effects appear in sequence order.
type Effect struct {
	// The Agent and Inherited fields of Effect are not set. Result holds the result or its first 64
	// KiB, or [hawser.EffectResultNotKept] if the result was dropped.
	hawser.Effect
	Journal, Sequence uint64
	// Nonce identifies the last call that began the effect. Since is the first version whose state
	// could include the outcome, or 0 if the effect is unfinished.
	Nonce hawser.Nonce
	Since uint64
	// Continues is set if the item describes the same effect as the previous item, and carries the
	// next piece of a long result.
	Continues bool
}

// Transaction is an unfinished transaction, or a committed one that is still remembered. A restore
// aborts transactions that were undecided when the archive was made.
type Transaction struct {
	ID hawser.TxnID
	// Past indicates that the transaction has finished and its record was removed.
	Past   bool
	Manual bool
	State  hawser.TxnState
	// Digest identifies the request that began the transaction.
	Digest hawser.Hash
	// Begun, Deadline and Decided are unix nanoseconds.
	Begun, Deadline, Decided int64
	// BegunAt and DecidedAt are the revisions at which the transaction began and was decided.
	BegunAt, DecidedAt uint64
	Reason             string
	Participants       []Participant
	// Repeat is zero below format 5, and if the transaction began before its cluster kept a log.
	Repeat TxnRepeat
	// Undo is zero below format 6.
	Undo TxnUndo
	// Attempt is the number that the leader has given the transaction. It is 0 below format 7, and if
	// BegunAt identifies the attempt.
	Attempt uint64
}

// Participant is an agent of a [Transaction].
type Participant struct {
	Name                          string
	Vote                          hawser.Vote
	Epoch                         uint64
	Digest                        hawser.Hash
	Reason                        string
	Quiet, Acknowledged, Resolved bool
	// Version is the version that the transaction created, or 0.
	Version uint64
}

// Cut is a named set of agent versions. The agents can be rolled back to these versions together.
type Cut struct {
	Name hawser.AgentID
	// Digest identifies the request that created the cut.
	Digest   hawser.Hash
	Label    string
	ByPrefix bool
	Prefix   string
	Created  int64
	Revision uint64
	// Agents are in the namespace of the cut, in ascending order of their names.
	Agents []CutAgent
	// RolledBack counts all rollbacks. Rollbacks lists the most recent ones, oldest first.
	RolledBack uint64
	Rollbacks  []CutRollback
}

// CutAgent is one agent's version in a [Cut].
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
	// Made holds the version that the rollback created for each agent of the cut, or 0 if the agent
	// was left out.
	Made []uint64
}

func (*Inbox) itemType() itemType       { return typeInbox }
func (*Message) itemType() itemType     { return typeMessage }
func (*Session) itemType() itemType     { return typeSession }
func (*Journal) itemType() itemType     { return typeJournal }
func (*Effect) itemType() itemType      { return typeEffect }
func (*Transaction) itemType() itemType { return typeTransaction }
func (*Cut) itemType() itemType         { return typeCut }

// IsWork reports whether encoded is a work item: an item that describes messages, sessions,
// effects, transactions, cuts, transaction logs or step commits.
func IsWork(encoded []byte) bool {
	return len(encoded) > 0 && itemType(encoded[0]).isWork()
}

func (t itemType) isWork() bool {
	return t >= typeInbox && t <= typeCut || t >= typeTxnLog && t <= typeStepCommit
}
