// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// View is an immutable snapshot of the state. The caller must close it after all other calls have
// returned. Its methods are safe for concurrent use. Errors are *hawser.Error values, or
// *halt.Error if the node must stop.
type View struct {
	history.View
	m      *Machine
	store  *store
	closed atomic.Bool
}

// View returns a view of the newest state. It includes every index for which Wait has returned.
func (m *Machine) View() (*View, error) {
	s, err := m.acquire()
	if err != nil {
		return nil, err
	}
	snap, err := s.db.Snapshot()
	if err != nil {
		_ = m.release(s) // the engine has failed; report err
		return nil, err
	}
	v := &View{Snap: snap, m: m, store: s}
	state, err := snap.Once(func() (any, error) { return stateOf(snap, m.opts.MaxLevel) })
	if err != nil {
		_ = v.Close() // report the first error
		return nil, err
	}
	v.State = state.(table.State) // the assertion is safe, because no other code calls snap.Once
	return v, nil
}

// stateOf reads the cluster-wide state from a snapshot.
func stateOf(snap *engine.Snapshot, maxLevel uint32) (table.State, error) {
	var p progress
	value, _, err := snap.Get([]byte(appliedKey))
	if err == nil && (table.Decode(value, &p) != nil || p.state.Level == 0) {
		p, err = load(snap, maxLevel)
	}
	return p.state, err
}

// Close releases the view. It is idempotent.
func (v *View) Close() error {
	if v.closed.Swap(true) {
		return nil
	}
	err := v.Snap.Close()
	if releaseErr := v.m.release(v.store); err == nil {
		err = releaseErr
	}
	return err
}

// Info returns the view's cluster-wide state.
func (v *View) Info() Info { return infoOf(&v.State) }

// Txns returns the view's transactions. The result is not safe for concurrent use.
func (v *View) Txns() twophase.Txns { return twophase.Of(v.Tx()) }

// DueTxns calls [twophase.Txns.Due] on the view.
func (v *View) DueTxns(from, now time.Time) ([]hawser.TxnID, error) { return v.Txns().Due(from, now) }

// Cuts returns the view's cuts. The result is not safe for concurrent use.
func (v *View) Cuts() cut.Cuts { return cut.Cuts{Txns: v.Txns()} }

// HasWork reports whether an archive of the view includes messages, effects, transactions and cuts.
// Archives include these items only from [table.Level2] on, because older members cannot restore
// them.
func (v *View) HasWork() bool { return v.State.Level >= table.Level2 }

// ExportAll yields the items of [View.Export] and, if [View.HasWork], those of [View.ExportWork].
func (v *View) ExportAll(ctx context.Context, namespace, prefix string, yield func(snapshot.Item) error) error {
	if err := v.Export(ctx, namespace, prefix, yield); err != nil || !v.HasWork() {
		return err
	}
	return v.ExportWork(ctx, namespace, prefix, yield)
}

// ExportWork calls the function [ExportWork] on the view.
func (v *View) ExportWork(ctx context.Context, namespace, prefix string, yield func(snapshot.Item) error) error {
	return ExportWork(ctx, v.Cuts(), namespace, prefix, yield)
}

// ExportAccess returns the tokens and rules for a whole-cluster archive. It returns none below
// [table.Level3], because older members cannot read such an archive.
func (v *View) ExportAccess() (snapshot.Access, error) {
	if v.State.Level < table.Level3 {
		return snapshot.Access{}, nil
	}
	record, err := v.Access()
	if err != nil {
		return snapshot.Access{}, err
	}
	out := snapshot.Access{Enforced: record.Enforced}
	for _, t := range record.Tokens {
		out.Tokens = append(out.Tokens, snapshot.Token{ID: t.ID, SHA256: hawser.Hash(t.Hash), Identity: t.Identity, Expires: t.Expires})
	}
	for _, r := range record.Rules {
		out.Rules = append(out.Rules, snapshot.Rule{Identity: r.Identity, Role: uint8(r.Role), Namespace: r.Namespace, Prefix: r.Prefix})
	}
	return out, nil
}

// Access returns the view's tokens and rules.
func (v *View) Access() (*access.Record, error) { return access.Read(v.Tx()) }
