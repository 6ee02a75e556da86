// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"testing"

	"github.com/hashicorp/raft"
)

// saveEntry returns a log entry that contains one save.
func saveEntry(t *testing.T, index, term uint64) *raft.Log {
	t.Helper()
	return sealed(raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: command(t, "a", 10*index+term, 10)})
}

// Claim: a follower commits only the entries that a request confirms, although its log is longer and the
// leader's commit index is higher. The leader runs raft's own transport, which has no such limit.
func TestReceive_CommitsOnlyConfirmedEntries(t *testing.T) {
	// The follower has the entries 2 and 3 of term 2. The leader of term 3 has replaced entry 3.
	kept, stale, replacement := saveEntry(t, 2, 2), saveEntry(t, 3, 2), saveEntry(t, 3, 3)
	for name, c := range map[string]struct {
		previous   entryID
		entries    []*raft.Log
		wantCommit uint64
	}{
		"no entries":            {previous: entryID{2, 2}, wantCommit: 2},
		"only stored entries":   {previous: entryID{1, 1}, entries: []*raft.Log{kept}, wantCommit: 2},
		"no previous entry":     {wantCommit: 0},
		"the replacement entry": {previous: entryID{2, 2}, entries: []*raft.Log{replacement}, wantCommit: 3},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGroup(t, 0, passive)
			follower := g.start("A")
			if err := follower.replica.Bootstrap([]string{"A", "B", "C"}); err != nil {
				t.Fatal(err)
			}
			leader := newPlainTransport(t, g.hub, "C")
			send := func(term uint64, previous entryID, commit uint64, logs ...*raft.Log) {
				t.Helper()
				req := raft.AppendEntriesRequest{
					RPCHeader: header("C"), Term: term, PrevLogEntry: previous.index, PrevLogTerm: previous.term,
					Entries: logs, LeaderCommitIndex: commit,
				}
				eventually(t, "the follower accepts a request", func() bool {
					var resp raft.AppendEntriesResponse
					return leader.AppendEntries("A", "A", &req, &resp) == nil && resp.Success
				})
			}
			send(2, entryID{1, 1}, 0, kept, stale)

			send(3, c.previous, 3, c.entries...)
			if got := follower.replica.CommitIndex(); got != c.wantCommit {
				t.Fatalf("the follower's commit index is %d, want %d", got, c.wantCommit)
			}

			send(3, entryID{2, 2}, 3, replacement)
			eventually(t, "the follower applies the replacement", func() bool {
				index, term := follower.machine.Applied()
				return index == 3 && term == 3
			})
			if err := follower.halted(); err != nil {
				t.Errorf("the follower stopped: %v", err)
			}
		})
	}
}

// Claim: a leader sends no commit index beyond the entries of a request, also after it has shortened a
// batch for a slow link. The follower runs raft's own transport, which has no such limit.
func TestSend_CommitsOnlyConfirmedEntries(t *testing.T) {
	batch := []*raft.Log{saveEntry(t, 8, 3), saveEntry(t, 9, 3)}
	for name, c := range map[string]struct {
		entries            []*raft.Log
		isSlowLink         bool
		commit, wantCommit uint64
	}{
		"no entries":           {commit: 20, wantCommit: 7},
		"a whole batch":        {entries: batch, commit: 20, wantCommit: 9},
		"a shortened batch":    {entries: batch, isSlowLink: true, commit: 9, wantCommit: 8},
		"a lower commit index": {entries: batch, commit: 6, wantCommit: 6},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHub()
			leader, follower := newTestTransport(t, h, "A", &fakeReceiver{}), newPlainTransport(t, h, "B")
			if c.isSlowLink {
				leader.batchTime = 0
			}
			req := leader.requestAfter(entryID{7, 3}, 3, c.commit)
			req.Entries = c.entries
			sent := make(chan error, 1)
			go func() { sent <- leader.AppendEntries("B", "B", &req, &raft.AppendEntriesResponse{}) }()
			select {
			case rpc := <-follower.Consumer():
				if got := rpc.Command.(*raft.AppendEntriesRequest).LeaderCommitIndex; got != c.wantCommit {
					t.Errorf("the follower received the commit index %d, want %d", got, c.wantCommit)
				}
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: header("B"), Term: 3, Success: true}, nil)
				<-sent
			case err := <-sent:
				t.Fatalf("the request did not arrive: %v", err)
			}
		})
	}
}
