// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"reflect"
	"testing"

	"github.com/hashicorp/raft"
)

// Claim: skipCovered leaves only the entries after the snapshot in an AppendEntries request.
func TestSkipCovered(t *testing.T) {
	request := func(previous entryID, last, commit uint64) raft.AppendEntriesRequest {
		return raft.AppendEntriesRequest{
			PrevLogEntry: previous.index, PrevLogTerm: previous.term, Entries: entries(previous.index+1, last, 2, 1), LeaderCommitIndex: commit,
		}
	}
	snapshot := entryID{5, 2}
	for _, tt := range []struct {
		name       string
		sent, want raft.AppendEntriesRequest
	}{
		{"heartbeat", request(entryID{}, 0, 0), request(entryID{}, 0, 0)},
		{"ends before", request(entryID{}, 4, 9), request(snapshot, 5, 9)},
		{"ends with it", request(entryID{1, 1}, 5, 9), request(snapshot, 5, 9)},
		{"reaches beyond", request(entryID{1, 1}, 7, 9), request(snapshot, 7, 9)},
		{"follows", request(entryID{6, 2}, 7, 9), request(entryID{6, 2}, 7, 9)},
	} {
		if skipCovered(&tt.sent, snapshot); len(tt.sent.Entries) == 0 {
			tt.sent.Entries = nil
		}
		if !reflect.DeepEqual(tt.sent, tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.name, tt.sent, tt.want)
		}
	}
}
