// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"testing"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Claim: a participant keeps the state that it sent with a yes vote only while the transaction may
// still commit. It discards that state when the cluster reports that another transaction is first
// in the agent's queue, unless the report comes from a lagging node and predates the vote.
func TestParticipantRunner_DiscardsStagedState(t *testing.T) {
	update := func(revision uint64, turn string) *hawserv1.ParticipateResponse {
		m := &hawserv1.ParticipateResponse{Header: &hawserv1.Header{Revision: revision}, Head: &hawserv1.Version{Number: 3, Txn: "before"}}
		if turn != "" {
			m.Turn = &hawserv1.Transaction{Id: &hawserv1.TransactionID{Id: turn}}
		}
		return m
	}
	for name, c := range map[string]struct {
		word *hawserv1.ParticipateResponse
		kept bool
	}{
		"its turn":              {update(9, "t"), true},
		"before it was begun":   {update(6, ""), true},
		"aborted":               {update(9, ""), false},
		"aborted, another turn": {update(9, "u"), false},
	} {
		t.Run(name, func(t *testing.T) {
			w := &participantRunner{staged: &stagedState{txn: txnKey{ID: "t"}, askedRevision: 7, state: make([]byte, 1)}}
			if _, err := w.adopt(t.Context(), c.word); err != nil || (w.staged != nil) != c.kept {
				t.Errorf("%v, kept %t, want %t", err, w.staged != nil, c.kept)
			}
		})
	}
}

// Claim: an update from a lagging node is dropped, unless the cluster has a new generation.
func TestMailbox_DropsOlderUpdates(t *testing.T) {
	m := newMailbox()
	for _, c := range []struct{ generation, revision, want uint64 }{{1, 9, 9}, {1, 8, 9}, {1, 10, 10}, {2, 3, 3}} {
		m.put(&hawserv1.ParticipateResponse{Header: &hawserv1.Header{Generation: c.generation, Revision: c.revision}})
		if got := m.update.GetHeader().GetRevision(); got != c.want {
			t.Errorf("%+v: the mailbox has revision %d", c, got)
		}
	}
}
