// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// The first byte of a key is its kind. Kinds are stored in files, so they must never change.
const (
	kindAccess      = 'A'
	kindPolicy      = 'B'
	kindFloor       = 'C'
	kindAgent       = 'D'
	kindVersion     = 'E'
	kindSegment     = 'F'
	kindInbox       = 'G'
	kindMessage     = 'H'
	kindInboxFloor  = 'I'
	kindDiscarded   = 'J'
	kindSession     = 'K'
	kindOwner       = 'L'
	kindJournal     = 'M'
	kindTransaction = 'N'
	kindPast        = 'O'
	kindCut         = 'P'
	kindComplete    = 'Q'
	kindPurged      = 'R'
	kindTxnLog      = 'S'
	kindTxnRollback = 'T'
	kindDecision    = 'U'
	kindKept        = 'V'
	kindStepCommit  = 'W'
)

// kindContinued exists only in the store of a [Replay]. It marks an agent whose history an increment
// continues and that the full archive must therefore contain. The value is the agent's purgedKey.
const kindContinued = 'a'

// Key identifies the archive items of one record. Keys sort in the order of an archive.
type Key []byte

func (k Key) isIn(lower, upper Key) bool {
	return bytes.Compare(k, lower) >= 0 && bytes.Compare(k, upper) < 0
}

func nameKey(kind byte, namespace, name string) Key {
	return append(append(append(Key{kind}, namespace...), 0), name...)
}

func numberKey(kind byte, id hawser.AgentID, number uint64) Key {
	return binary.BigEndian.AppendUint64(append(nameKey(kind, id.Namespace, id.Name), 0), number)
}

// AccessKey returns the key of all tokens and rules.
func AccessKey() Key { return Key{kindAccess} }

// PolicyKey returns the key of a retention policy.
func PolicyKey(namespace, prefix string) Key { return nameKey(kindPolicy, namespace, prefix) }

// FloorKey returns the key of a namespace's Floor item, which holds the version number and epoch at
// which new agents start. A record with this key can only raise those values.
func FloorKey(namespace string) Key { return append(Key{kindFloor}, namespace...) }

// AgentKey returns the key of an Agent item.
func AgentKey(id hawser.AgentID) Key { return nameKey(kindAgent, id.Namespace, id.Name) }

// CompleteKey returns the key of a record without items, which declares that the increment contains
// the agent's whole history. That record precedes the agent's other records.
func CompleteKey(id hawser.AgentID) Key { return nameKey(kindComplete, id.Namespace, id.Name) }

// VersionKey returns the key of a Version item.
func VersionKey(id hawser.AgentID, number uint64) Key { return numberKey(kindVersion, id, number) }

// SegmentKey returns the key of a Segment item.
func SegmentKey(segment uint64) Key { return binary.BigEndian.AppendUint64(Key{kindSegment}, segment) }

// ContentKey returns the key of a Content item.
func ContentKey(segment uint64, position uint32) Key {
	return binary.BigEndian.AppendUint32(SegmentKey(segment), position)
}

// PartKey returns the key of a Part item.
func PartKey(segment uint64, position, index uint32) Key {
	return binary.BigEndian.AppendUint32(ContentKey(segment, position), index)
}

// InboxKey returns the key of an agent's Inbox item.
func InboxKey(id hawser.AgentID) Key { return nameKey(kindInbox, id.Namespace, id.Name) }

// DiscardedKey returns the key of an Inbox item whose field Last is the number of the last message
// that was deleted with the agent.
func DiscardedKey(id hawser.AgentID) Key { return nameKey(kindDiscarded, id.Namespace, id.Name) }

// InboxFloorKey returns the key of the Inbox item that holds the message number at which a
// namespace's new inboxes start. A record with this key can only raise that number.
func InboxFloorKey(namespace string) Key { return append(Key{kindInboxFloor}, namespace...) }

// MessageKey returns the key of a Message item.
func MessageKey(id hawser.AgentID, number uint64) Key { return numberKey(kindMessage, id, number) }

// SessionKey returns the key of a Session item.
func SessionKey(namespace string, id hawser.SessionID) Key {
	return nameKey(kindSession, namespace, string(id[:]))
}

// OwnerKey returns the key of a Journal item that assigns an effect journal to an agent. All fields
// of the item except Number and Owner are ignored.
func OwnerKey(id hawser.AgentID) Key { return nameKey(kindOwner, id.Namespace, id.Name) }

// JournalKey returns the key of a Journal item. The item's field Owner is ignored; the record under
// [OwnerKey] names the owner.
func JournalKey(journal uint64) Key { return binary.BigEndian.AppendUint64(Key{kindJournal}, journal) }

// EffectKey returns the key of the Effect items of one effect. The key contains a hash of the ID, so
// that the record of a removed effect reveals nothing about its agent.
func EffectKey(journal uint64, id string) Key {
	sum := sha256.Sum256([]byte(id))
	return append(JournalKey(journal), sum[:16]...)
}

// TransactionKey returns the key of a Transaction item. isPast selects the key for a finished
// transaction that is only remembered, instead of a current one.
func TransactionKey(id hawser.TxnID, isPast bool) Key {
	if isPast {
		return nameKey(kindPast, id.Namespace, id.ID)
	}
	return nameKey(kindTransaction, id.Namespace, id.ID)
}

// CutKey returns the key of a Cut item.
func CutKey(name hawser.AgentID) Key { return nameKey(kindCut, name.Namespace, name.Name) }

// KeptKey returns the key of a KeptInboxes item.
func KeptKey(id hawser.AgentID) Key { return nameKey(kindKept, id.Namespace, id.Name) }

// KeptMessageKey returns the key of a KeptMessage item.
func KeptMessageKey(id hawser.AgentID, cut, number uint64) Key {
	return binary.BigEndian.AppendUint64(numberKey(kindKept, id, cut), number)
}

// StepCommitKey returns the key of a StepCommit item. Only the fields Agent, Cut, Scope and Call count.
func StepCommitKey(c *snapshot.StepCommit) Key {
	return slices.Concat(numberKey(kindStepCommit, c.Agent, c.Cut), c.Scope[:], c.Call[:])
}

// TxnLogKey returns the key of a TxnLog item.
func TxnLogKey(namespace string) Key { return append(Key{kindTxnLog}, namespace...) }

// TxnRollbackKey returns the key of a TxnRollback item.
func TxnRollbackKey(agent hawser.AgentID, time int64, revision uint64) Key {
	return append(logItemKey(kindTxnRollback, agent.Namespace, time, revision), agent.Name...)
}

// DecisionKey returns the key of a Decision item. The argument begun is the revision at which the
// transaction began.
func DecisionKey(namespace string, time int64, revision, begun uint64) Key {
	return binary.BigEndian.AppendUint64(logItemKey(kindDecision, namespace, time, revision), begun)
}

func logItemKey(kind byte, namespace string, time int64, revision uint64) Key {
	key := binary.BigEndian.AppendUint64(nameKey(kind, namespace, ""), uint64(time))
	return binary.BigEndian.AppendUint64(key, revision)
}

// purgedKey returns the key of a record without items, which declares that [Without] has removed an
// agent from the increment.
func purgedKey(id hawser.AgentID) Key {
	sum := sha256.Sum256([]byte(id.Namespace + "\x00" + id.Name))
	return append(Key{kindPurged}, sum[:]...)
}
