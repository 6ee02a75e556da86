// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Position orders the items of a log. It consists of the item's time, its revision, and the revision
// at which the transaction began, which is 0 for a rollback.
type Position [24]byte

func newPosition(time int64, revision, begun uint64) (p Position) {
	binary.BigEndian.PutUint64(p[:], uint64(time))
	binary.BigEndian.PutUint64(p[8:], revision)
	binary.BigEndian.PutUint64(p[16:], begun)
	return p
}

// PositionOf returns the position of a decided transaction.
func PositionOf(t *table.TxnRecord) Position { return newPosition(t.Decided, t.DecidedRev, t.BegunRev) }

// PositionAt returns a position that follows all items before the time, and precedes all others.
func PositionAt(time int64) Position { return newPosition(time, 0, 0) }

func (p Position) time() int64 { return int64(binary.BigEndian.Uint64(p[:])) }

func (p Position) revision() uint64 { return binary.BigEndian.Uint64(p[8:]) }

func (p Position) begun() uint64 { return binary.BigEndian.Uint64(p[16:]) }

// keyIn returns the key of p in the list with the given prefix. It does not modify list.
func (p Position) keyIn(list []byte) []byte { return append(slices.Clip(list), p[:]...) }

func parsePosition(b []byte) (p Position, err error) {
	if copy(p[:], b) < len(p) {
		return p, table.Damaged("position in the transaction log", table.ErrMalformed)
	}
	return p, nil
}

// itemList returns the prefix of all entries and rollbacks of a namespace.
func itemList(namespace string) []byte {
	return table.AgentKey(nil, table.PrefixTxnLog, hawser.AgentID{Namespace: namespace})
}

func indexKey(namespace string, index byte, name string) []byte {
	key := make([]byte, 0, len(namespace)+len(name)+4)
	key = table.AgentKey(key, table.PrefixTxnLogIndex, hawser.AgentID{Namespace: namespace})
	return append(append(key, index), name...)
}

func agentList(id hawser.AgentID) []byte { return append(indexKey(id.Namespace, 'a', id.Name), 0) }

func unprotectedList(namespace string) []byte { return indexKey(namespace, 'u', "") }

func newestKey(id hawser.TxnID, state hawser.TxnState) []byte {
	if state == hawser.TxnCommitted {
		return indexKey(id.Namespace, 'c', id.ID)
	}
	return indexKey(id.Namespace, 'b', id.ID)
}

func rollbackKey(id hawser.AgentID, made uint64) []byte {
	return binary.BigEndian.AppendUint64(append(indexKey(id.Namespace, 'r', id.Name), 0), ^made)
}
