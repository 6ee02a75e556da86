// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

// NeedsFences reports whether item needs archive format 6, which records whether each agent is fenced,
// and the [TxnUndo] of transactions.
func NeedsFences(item Item) bool {
	switch item := item.(type) {
	case *TxnLogMarker:
		return item.Fences
	case *Agent:
		return item.Fenced
	case *Transaction:
		return item.Undo != TxnUndo{}
	case *Decision:
		return item.Undo != TxnUndo{}
	}
	return false
}

// WithoutFences returns item as format 5 contains it, or nil if that format omits it. It does not modify
// item.
func WithoutFences(item Item) Item {
	switch item := item.(type) {
	case *TxnLogMarker:
		return &TxnLogMarker{}
	case *Agent:
		older := *item
		older.Fenced = false
		return &older
	case *Transaction:
		older := *item
		older.Undo = TxnUndo{}
		older.Attempt = 0
		return &older
	case *Decision:
		older := *item
		older.Undo = TxnUndo{}
		older.Attempt = 0
		return &older
	}
	return WithoutSteps(item)
}

// FloorAbove returns the floor that replaces agent a when a purge removes it from a backup with
// header h. Below format 6 the floor omits the agent's epoch, because a restore compares the floor's
// epoch with those of the other agents to infer which of them are fenced. Fencing tokens stay unique,
// since a restored cluster has a new generation.
func (h Header) FloorAbove(a *Agent) Floor {
	floor := Floor{Namespace: a.ID.Namespace, Number: a.Head}
	if h.Fences {
		floor.Epoch = a.Epoch
	}
	return floor
}
