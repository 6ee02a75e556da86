// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stepping

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Txn is a transaction that a program has requested.
type Txn struct {
	// ID is empty unless the program chose it.
	ID     string
	Agents []hawser.AgentID
	// Digest returns a hash of the participants and their payloads, in any order.
	Digest func() hawser.Hash
	// IsInCluster reports whether the transaction is sent to the given cluster.
	IsInCluster func(context.Context, wire.ClusterID) (bool, error)
	// Send begins the transaction, and waits until it is decided. identity is nil unless the transaction
	// must commit once for a step.
	Send func(ctx context.Context, identity *wire.Step) (hawser.TxnInfo, error)
	// Scope is set by [Transact].
	Scope *Scope
}

// Transact runs a transaction, through the caller's step if there is one. If the caller is the step of a
// participant, transactions may change that agent's state meanwhile. The error is then joined with the
// reason if that step cannot continue.
func Transact(ctx context.Context, txn Txn) (info hawser.TxnInfo, err error) {
	goroutine := Goroutine()
	b := bindingOf(ctx, goroutine)
	wait := func() {
		if b.scope == nil {
			info, err = txn.Send(ctx, nil)
			return
		}
		txn.Scope = b.scope.Step.innermost(b.scope, goroutine)
		info, err = b.scope.Step.Transact(ctx, txn)
	}
	if b.holder == nil || !slices.Contains(txn.Agents, b.holder.Agent) {
		wait()
		return info, err
	}
	if b.scope == nil || b.scope.Step != b.holder { // the transaction belongs to code that runs within the holder
		defer b.holder.Yield()()
	}
	if lost := b.holder.Aside(wait); lost != nil {
		return info, errors.Join(lost, err)
	}
	return info, err
}
