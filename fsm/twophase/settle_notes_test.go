// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/txn"
)

// Claim: the notes of a timeout show a yes only while another participant has none.
func TestAddNotes_LeavesACause(t *testing.T) {
	for other, want := range map[hawser.Vote]hawser.Vote{
		hawser.VoteNone: hawser.VoteYes, hawser.VoteNo: hawser.VoteYes, hawser.VoteYes: hawser.VoteNone,
	} {
		aborted := txn.Txn{Participants: []txn.Participant{{}, {Vote: other}}}
		addNotes(&aborted, []Note{{Participant: 0, HasAgreed: true}})
		if got := aborted.Participants[0].Vote; got != want {
			t.Errorf("beside the vote %s: got %s, want %s", other, got, want)
		}
	}
}
