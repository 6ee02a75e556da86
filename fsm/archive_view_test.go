// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"iter"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/snapshot"
)

func collected[T any](items iter.Seq2[T, error]) (all []T) {
	for item, err := range items {
		all = append(all, must(item, err))
	}
	return all
}

func sameAnswer(t *testing.T, query string, offline, live any) {
	t.Helper()
	if !reflect.DeepEqual(offline, live) {
		t.Fatalf("%s: the archive answers\n%+v, and the machine\n%+v", query, offline, live)
	}
}

// checkOffline checks that the archive a of m answers queries about the default namespace as m does.
func checkOffline(t *testing.T, m *fsm.Machine, a *snapshot.Archive) {
	t.Helper()
	live := must(m.View())
	defer live.Close()
	ctx, offline := t.Context(), archiveview.Of(a)
	checkOfflineTxns(t, offline, live)
	cuts := collected(offline.Cuts(ctx, "default"))
	sameAnswer(t, "cuts", cuts, must(live.Cuts().List("default", "", hawser.MaxPage)))
	for _, cut := range cuts[:min(len(cuts), 5)] {
		sameAnswer(t, "cut", must(offline.Cut(ctx, cut.Name)), must(live.Cuts().Info(cut.Name)))
	}
	agents := collected(offline.Agents(ctx, "default", "", false))
	for _, agent := range agents[:min(len(agents), 20)] {
		want := must(live.Agent(agent.ID))
		sameAnswer(t, "agent", []any{agent.Head, agent.Versions, agent.StoredSize, agent.CreatedAt}, []any{want.Head, want.Versions, want.StoredSize, want.CreatedAt})
		effects := collected(offline.Effects(ctx, agent.ID))
		sameAnswer(t, "effects", effects[:min(len(effects), hawser.MaxPage)], must(live.Cuts().Journals.Effects(agent.ID, "", hawser.MaxPage)))
		for _, e := range effects[:min(len(effects), 3)] {
			sameAnswer(t, "result", string(must(offline.Effect(ctx, agent.ID, e.ID)).Result), string(must(live.Cuts().Journals.Effect(agent.ID, e.ID)).Result))
		}
	}
}

func checkOfflineTxns(t *testing.T, offline archiveview.View, live *fsm.View) {
	t.Helper()
	ctx := t.Context()
	txns := must(live.Txns().List("default", "", hawser.MaxPage))
	all := collected(offline.Txns(ctx, "default"))
	sameAnswer(t, "transactions", all[:min(len(all), hawser.MaxPage)], txns)
	if live.HasTxnLog() {
		for _, agent := range []string{"", "b"} {
			sameAnswer(t, "log of "+agent, collected(offline.TxnLog(ctx, "default", archiveview.TxnFilter{Agent: agent})), loggedTxns(t, live, agent))
		}
		txns = append(txns, loggedTxns(t, live, "")...)
	}
	for _, txn := range txns[:min(len(txns), 50)] {
		sameAnswer(t, "transaction", must(offline.Txn(ctx, txn.ID)), must(live.Txns().Lookup(txn.ID)))
	}
}
